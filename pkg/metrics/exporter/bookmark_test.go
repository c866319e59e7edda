package exporter

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"apportion.dev/apportion/pkg/ownership"
	"apportion.dev/apportion/pkg/ownership/journal"
	"apportion.dev/apportion/pkg/protocol/metricstoken"
	"apportion.dev/apportion/pkg/util/uptime"
)

// node has a kubelet plugin that keeps the journal, and one exporter after the other.
type node struct {
	t      *testing.T
	plugin journal.Writer
	held   []ownership.Owner
}

func newNode(t *testing.T) *node {
	t.Helper()
	n := &node{t: t}
	n.plugin.Journal = journal.Journal{Socket: filepath.Join(t.TempDir(), "socket"), Clock: uptime.Clock{Boot: "first", Booted: at(-100)}}
	n.must(os.WriteFile(n.plugin.Socket, nil, journal.SocketMode))
	return n
}

func (n *node) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) holds(seconds float64, owners ...ownership.Owner) {
	n.held = owners
	n.must(n.plugin.Note(owners, at(seconds)))
}

// export runs an exporter from one time to another, with a scrape after each sample.
func (n *node) export(from, to float64) *rig {
	r, j := newRig(n.t), n.plugin.Journal
	r.o.Journal = &j
	r.owners(from, n.held...)
	for seconds := from; seconds <= to; seconds += 10 {
		r.Update(sample(seconds, gpu(0), gpu(1)))
		r.lines()
	}
	return r
}

func (r *rig) wantTeamBilled(seconds string) {
	r.t.Helper()
	r.expect([]string{namespaceTime.name}, namespaceTime.name+ofTeam+seconds)
}

func TestAnOutageIsChargedWithThePodsThatCameAndWent(t *testing.T) {
	n, long := newNode(t), job(0, "long")
	n.holds(-50, long, job(1, "ends"))
	n.export(0, 300).wantTeamBilled("600")

	deleted := job(1, "within")
	deleted.Device.ShareID, deleted.Device.Fraction = "share", 0.25
	n.holds(380, long)
	n.holds(460, long, deleted)
	deleted.Consumers = []ownership.Consumer{{UID: deleted.Consumers[0].UID, State: ownership.Gone}}
	n.holds(530, long, deleted)
	n.holds(540, long)
	n.holds(780, long, job(1, "begins"))

	n.export(940, 1140).expect([]string{workloadTime.name, workloadEnergy.name},
		workloadTime.name+ofJob("long")+"840", workloadTime.name+ofJob("ends")+"80",
		workloadTime.name+ofJob("within")+"20", workloadTime.name+ofJob("begins")+"360")
	n.export(1150, 1350).wantTeamBilled("420")
}

func TestAnExporterThatCrashesEveryMinuteChargesEachSecondOnce(t *testing.T) {
	n := newNode(t)
	n.holds(0, job(0, "a"))
	for from := 0.0; from < 1000; from += 100 {
		n.export(from, from+60).wantTeamBilled("0")
	}
	n.export(1000, 1200).wantTeamBilled("1200")
	n.export(1300, 1500).wantTeamBilled("300")
}

func TestWhatIsChargedAfterAnOutage(t *testing.T) {
	for name, test := range map[string]struct {
		meanwhile func(*node)
		back      float64
		want      string
	}{
		"an hour":       {func(*node) {}, 3900, "3800"},
		"a week":        {func(*node) {}, 604800, "86600"},
		"no bookmark":   {func(n *node) { n.must(n.plugin.DropBookmark()) }, 3900, "200"},
		"a damaged one": {func(n *node) { n.must(os.WriteFile(n.plugin.BookmarkFile(), []byte("{"), 0o600)) }, 3900, "200"},
		"an old plugin": {func(n *node) { n.must(os.Chmod(n.plugin.Socket, 0o600)) }, 3900, "200"},
		"a reboot": {func(n *node) {
			n.plugin = journal.Writer{Socket: n.plugin.Socket, Clock: uptime.Clock{Boot: "second", Booted: at(3000)}}
			n.holds(3100, n.held...)
		}, 3900, "1000"},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			n.holds(0, job(0, "a"))
			n.export(0, 300)
			test.meanwhile(n)
			n.export(test.back, test.back+200).wantTeamBilled(test.want)
		})
	}
}

func TestASlowScrapeDoesNotMoveTheBookmarkBack(t *testing.T) {
	n := newNode(t)
	n.holds(0, job(0, "a"))
	r := n.export(0, 200)
	slow := r.current.Load()
	r.Update(sample(300, gpu(0)))
	r.wantTeamBilled("300")

	r.current.Store(slow)
	r.wantTeamBilled("200")
	n.export(400, 600).wantTeamBilled("300")
}

func TestTimeThatNobodyScrapedIsChargedAfterARestart(t *testing.T) {
	n := newNode(t)
	n.holds(0, job(0, "a"))
	n.export(0, 200).Update(sample(300, gpu(0)))
	n.export(400, 600).wantTeamBilled("400")
}

func TestABookmarkThatCannotBeReplacedIsNotUsed(t *testing.T) {
	if os.Geteuid() == 0 {
		t.Skip("root can write to any directory")
	}
	n := newNode(t)
	n.holds(0, job(0, "a"))
	n.export(0, 300)

	dir := filepath.Dir(n.plugin.Socket)
	n.must(os.Chmod(dir, 0o500))
	t.Cleanup(func() { n.must(os.Chmod(dir, 0o700)) })
	n.export(400, 600).wantTeamBilled("200")
}

func TestANewPodLeavesToPrometheusWhatItExtrapolates(t *testing.T) {
	for pod, want := range map[string]string{"": "300", "another": "285"} {
		n := newNode(t)
		n.holds(0, job(0, "a"))
		r := n.export(0, 200)
		r.o.Pod = pod
		r.scraped.noteScrape(r.o.Journal, r.bookmark(), at(270))
		r.Update(sample(300, gpu(0)))
		r.scraped.noteScrape(r.o.Journal, r.bookmark(), at(300))
		n.export(400, 600).wantTeamBilled(want)
	}
}

func TestAClientWithoutTheTokenGetsNoNamesAndMovesNoBookmark(t *testing.T) {
	n := newNode(t)
	held := job(0, "secret-job")
	held.Request, held.Consumers[0].Containers[0].Name = "secret-request", "secret-container"
	held.Claim.UID, held.Consumers[0].UID, held.Consumers[0].Labels = "c1", "p1", map[string]string{"app": "secret-app"}
	n.holds(0, held)
	r := n.export(0, 200)
	r.o.PodLabels, r.o.TokenFile, r.views = []string{"app"}, filepath.Join(t.TempDir(), "token"), nil
	r.Update(sample(300, gpu(0, number(40))))

	answer := httptest.NewRecorder()
	handlerOf(t, r.Exporter).ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))
	text := answer.Body.String()
	if leak := regexp.MustCompile(`.*(secret|"team"|apportion_namespace_|apportion_workload_).*`).FindString(text); leak != "" {
		t.Errorf("the answer has %s", leak)
	}
	if !regexp.MustCompile(`(?s)DCGM_FI_DEV_GPU_TEMP\{[^}]*\} 40.*owner_info\{[^}]*pod_uid="p1"`).MatchString(text) {
		t.Errorf("the answer lacks the temperature or the owner's UID:\n%s", text)
	}
	if !metricstoken.MarkBeside(n.plugin.Socket).IsSet(time.Now()) {
		t.Error("the kubelet plugin cannot know of the scrape")
	}
	n.export(400, 600).wantTeamBilled("400")
}
