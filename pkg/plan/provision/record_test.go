package provision

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/testing/samples"
)

var noon = time.Date(2026, 7, 1, 12, 0, 0, 0, time.UTC)

func TestStoredPausesLoadWhole(t *testing.T) {
	p, sample := New(Options{}), samples.Read(t, "first/pauses.json")
	if err := p.Restore(noon, sample); err != nil {
		t.Fatal(err)
	}
	data, err := p.Record()
	if err != nil {
		t.Fatal(err)
	}
	samples.Whole(t, sample, json.RawMessage(data))
	if offerings, workloads := p.Paused(noon); offerings != 1 || workloads != 1 || p.Reserved() != 1 {
		t.Errorf("%d offerings and %d workloads are paused and %d launches under way, want one each", offerings, workloads, p.Reserved())
	}
}

func TestARecordThatCannotBeReadChangesNothing(t *testing.T) {
	for _, text := range []string{"", "{", `{"workloads": 3}`, `{"version": 2, "workloads": [{"until": "2030-01-01T00:00:00Z"}]}`} {
		p := New(Options{})
		if err := p.Restore(noon, []byte(text)); err == nil || len(p.pauses.suspects) > 0 {
			t.Errorf("%q: got %v and %d suspects", text, err, len(p.pauses.suspects))
		}
	}
}

func TestNoStoredPauseLastsLongerThanThreeHours(t *testing.T) {
	p := New(Options{})
	err := p.Restore(noon, []byte(`{"workloads": [{"failures": 99999999, "since": "2036-01-01T00:00:00Z", "until": "2046-01-01T00:00:00Z"}]}`))
	_, before := p.Paused(noon.Add(3*time.Hour - time.Second))
	if _, after := p.Paused(noon.Add(3 * time.Hour)); err != nil || before != 1 || after != 0 {
		t.Errorf("%d are paused before and %d after three hours (%v)", before, after, err)
	}
}

func TestTheRecordFitsInAConfigMap(t *testing.T) {
	p, now := New(Options{}), time.Date(2026, 7, 1, 12, 0, 0, 123456789, time.FixedZone("", 3600))
	label := func(i int) string { return fmt.Sprintf("%063d", i) }
	for i := range 2000 {
		l := &launch{Name: label(i), Since: now, Launched: true, Ready: true, Used: true, Failed: true}
		l.Offering = storedOffering{label(i), label(i), label(i), "on-demand"}
		for j := range 5 {
			l.Pods = append(l.Pods, identity{label(i), types.UID(strings.Repeat("u", 36)), shortHash([]byte{byte(j)}), shortHash(nil)})
		}
		p.reserved[l.Name] = l
		p.pauses.notReady(now, l)
		s := p.pauses.failed(now, l, l.Pods[0], neverReady, nil)
		s.Excused, s.Changes, s.Failures = true, 1000, 1000
	}
	// The API allows a MiB of data.
	if data, err := p.Record(); err != nil || len(data) > 1<<20 {
		t.Errorf("%d bytes (%v)", len(data), err)
	}
}

func TestOneNamespaceCannotPushOthersOutOfTheRecord(t *testing.T) {
	p := New(Options{})
	fail := func(id identity) {
		p.pauses.failed(noon, &launch{Since: noon}, id, refusedNode, nil)
	}
	fail(identity{Namespace: "team", Pod: "pod"})
	for i := range 2000 {
		id := identity{"tenant", types.UID(fmt.Sprint(i)), fmt.Sprint(i), fmt.Sprint(i)}
		if fail(id); i%3 == 0 {
			p.pauses.succeeded(identity{"tenant", "good", "good", "good"}, nil)
		}
	}
	if got := p.pauses.suspects; len(got) > 11 || got[0].Namespace != "team" {
		t.Errorf("%d suspects, the first of namespace %s", len(got), got[0].Namespace)
	}
}
