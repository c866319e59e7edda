package journal

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/ownership"
	"apportion.dev/apportion/pkg/util/uptime"
)

var booted = time.Now()

func at(seconds int) time.Time { return booted.Add(time.Duration(seconds) * time.Second) }

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

func newWriter(tb testing.TB) *Writer {
	tb.Helper()
	return &Writer{Socket: filepath.Join(tb.TempDir(), "s"), Clock: uptime.Clock{Boot: "first", Booted: booted}}
}

func holding(claims ...string) (owners []ownership.Owner) {
	const uuid = "0d4e6f1c-57b0-4a52-9a3e-"
	for _, name := range claims {
		owners = append(owners, ownership.Owner{
			Device: ownership.Device{Driver: "gpu.apportion.dev", Pool: "ip-10-0-12-34.ec2.internal", Name: "gpu-0d4e6f1c", Type: "gpu", UUID: "GPU-" + uuid, ShareID: types.UID(uuid + name), Fraction: 0.25},
			Claim:  ownership.ClaimRef{Namespace: "team-a", Name: name, UID: types.UID(uuid + name)}, Request: "gpu",
			Consumers: []ownership.Consumer{{UID: types.UID(uuid + name), Workload: &ownership.Workload{APIVersion: "batch/v1", Kind: "Job", Name: name}}},
		})
	}
	return owners
}

func wantReplay(t *testing.T, j Journal, from, until int, want string) {
	t.Helper()
	var periods []string
	must(t, j.Replay(at(from), at(until), func(from, to time.Time, owners []ownership.Owner) {
		text := fmt.Sprintf("%.0f-%.0f", from.Sub(booted).Seconds(), to.Sub(booted).Seconds())
		for _, o := range owners {
			text += " " + o.Claim.Name
		}
		periods = append(periods, text)
	}))
	if got := strings.Join(periods, ", "); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func appendTo(t *testing.T, file, text string) {
	t.Helper()
	before, err := os.ReadFile(file)
	must(t, err)
	must(t, os.WriteFile(file, append(before, text...), 0o600))
}

func TestOwnersAreReplayedAcrossRestartsButNotAcrossBoots(t *testing.T) {
	w := newWriter(t)
	wantReplay(t, w.Journal, 0, 50, "0-50")
	must(t, w.Note(holding("a"), at(10)))
	must(t, w.Note(holding("a", "b"), at(20)))
	w = &Writer{Journal: w.Journal}
	must(t, w.Note(holding("b", "c"), at(30)))
	must(t, w.Note(holding("c"), at(40)))
	wantReplay(t, w.Journal, 0, 50, "0-10, 10-20 a, 20-30 a b, 30-40 b c, 40-50 c")
	wantReplay(t, w.Journal, 25, 35, "25-30 a b, 30-35 b c")

	w = &Writer{Journal: w.Journal}
	w.Clock.Boot = "second"
	must(t, w.Note(holding("c"), at(45)))
	wantReplay(t, w.Journal, 0, 50, "0-45, 45-50 c")
}

func TestADamagedLineEndsAllClaims(t *testing.T) {
	w := newWriter(t)
	must(t, w.Note(holding("a"), at(10)))
	must(t, w.Note(holding("a", "b"), at(20)))
	appendTo(t, w.newer(), `{"version":1,"boot":"fir`)
	wantReplay(t, w.Journal, 10, 50, "10-20 a, 20-50 a b")

	w = &Writer{Journal: w.Journal}
	must(t, w.Note(holding("a"), at(30)))
	wantReplay(t, w.Journal, 10, 50, "10-20 a, 20-30, 30-50 a")
}

func TestAFailedWriteLeavesNoClaimWithoutItsEnd(t *testing.T) {
	w := newWriter(t)
	must(t, w.Note(holding("a"), at(10)))
	must(t, os.Rename(w.newer(), w.older()))
	must(t, os.Mkdir(w.newer(), 0o700))
	if w.Note(nil, at(20)) == nil {
		t.Error("a file that cannot be written is no error")
	}
	must(t, w.Note(holding("b"), at(30)))
	wantReplay(t, w.Journal, 10, 50, "10-30, 30-50 b")
}

func TestLabelsAndContainersAreNotWritten(t *testing.T) {
	w, owners := newWriter(t), holding("a")
	must(t, w.Note(owners, at(10)))
	owners[0].Consumers[0].Labels = map[string]string{"a": "b"}
	owners[0].Consumers[0].Containers = []ownership.Container{{Name: "main"}}
	must(t, w.Note(owners, at(20)))
	wantReplay(t, w.Journal, 10, 50, "10-50 a")
}

// runJobs notes each Job's start, its end and the release of its claim.
func runJobs(tb testing.TB, w *Writer, jobs int) {
	tb.Helper()
	for i := range jobs {
		owners := holding(fmt.Sprintf("training-%07d", i), "web")
		must(tb, w.Note(owners, at(3*i)))
		owners[0].Consumers[0].State = ownership.Gone
		must(tb, w.Note(owners, at(3*i+1)))
		must(tb, w.Note(owners[1:], at(3*i+2)))
	}
}

func TestTheJournalIsBoundedAndKeepsTenThousandClaims(t *testing.T) {
	const jobs = 28_000
	w := newWriter(t)
	runJobs(t, w, jobs)

	seconds := 0.0
	must(t, w.Replay(at(0), at(3*jobs), func(from, to time.Time, owners []ownership.Owner) {
		if len(owners) > 0 && owners[len(owners)-1].Claim.Name == "web" {
			seconds += to.Sub(from).Seconds()
		}
	}))
	if kept := seconds / 3; kept < 10_000 || kept >= jobs {
		t.Errorf("the journal covers the last %.0f claims", kept)
	}
}

func BenchmarkReplay(b *testing.B) {
	for _, jobs := range []int{1_000, 10_000} {
		b.Run(fmt.Sprint(jobs), func(b *testing.B) {
			w := newWriter(b)
			runJobs(b, w, jobs)
			for b.Loop() {
				must(b, w.Replay(at(0), at(3*jobs), func(time.Time, time.Time, []ownership.Owner) {}))
			}
		})
	}
}
