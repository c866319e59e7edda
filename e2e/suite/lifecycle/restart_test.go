package lifecycle

import (
	"context"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"apportion.dev/apportion/e2e/cluster"
)

// describeContainer prints what a CDI spec can change in a container. Each line has the form name=value.
const describeContainer = `env; echo "groups=$(id -G)"
find /dev -type c ! -path '/dev/pts/*' | xargs stat -c '%n=%t:%T %a %u:%g'
awk '{print $5 "=" $6}' /proc/self/mountinfo`

// describeHolders returns the lines of [describeContainer] for each holder.
func (r *release) describeHolders(t *testing.T) map[string]sets.Set[string] {
	t.Helper()
	lines := map[string]sets.Set[string]{}
	for name := range r.holders {
		lines[name] = sets.New(strings.Split(r.kubectl(t, "exec", name, "--", "sh", "-ec", describeContainer), "\n")...)
	}
	return lines
}

// restartHolders kills the holders' containers, and waits until the kubelet has started them again.
func (r *release) restartHolders(t *testing.T) {
	t.Helper()
	r.holdersKeptRunning(t)
	for name, uid := range r.holders {
		id := r.kubectl(t, "get", "pod", name, "--output=jsonpath={.status.containerStatuses[0].containerID}")
		_, err := r.cluster.Node(nodeA).Exec(t.Context(), "ctr", "--namespace", "k8s.io", "tasks", "kill", "--signal=KILL", strings.TrimPrefix(id, "containerd://"))
		must(t, err)
		r.kills[uid]++
	}

	for name, uid := range r.holders {
		eventually(t, "the container of "+name+" runs again", func(ctx context.Context) (bool, error) {
			pod, err := r.client.CoreV1().Pods("default").Get(ctx, name, metav1.GetOptions{})
			return err == nil && cluster.PodReady(pod) && int(cluster.Restarts(pod)) == r.kills[uid], err
		})
	}
}

// onlyAnnouncedChanges restarts the holders' containers. The changelog of this release must name each
// value that then differs in the described holders, and the Event of their claims' rewritten CDI specs.
func (r *release) onlyAnnouncedChanges(t *testing.T, before map[string]sets.Set[string]) {
	t.Helper()
	changelog, err := os.ReadFile("../../../CHANGELOG.md")
	must(t, err)
	announced := strings.Split(string(changelog), "\n## ")[1]

	r.restartHolders(t)
	after := r.describeHolders(t)
	for _, holder := range slices.Sorted(maps.Keys(before)) {
		for _, line := range sets.List(before[holder].SymmetricDifference(after[holder])) {
			t.Logf("in %s, this is only there before or after the restart: %s", holder, line)
			if name, _, _ := strings.Cut(line, "="); !strings.Contains(announced, "`"+name+"`") {
				t.Errorf("the changelog does not name %s", name)
			}
		}
	}

	repaired := r.kubectl(t, "get", "events", "--field-selector=reason=ClaimRepaired", "--output=jsonpath={..involvedObject.name}")
	t.Logf("claims with the Event ClaimRepaired: %s", repaired)
	for _, holder := range slices.Sorted(maps.Keys(before)) {
		claims := r.kubectl(t, "get", "pod", holder, "--output=jsonpath={.status..resourceClaimName}")
		isRepaired := sets.New(strings.Fields(repaired)...).HasAny(strings.Fields(claims)...)
		if isRepaired && !strings.Contains(announced, "`ClaimRepaired`") {
			t.Errorf("the changelog does not name that Event, which a claim of %s has", holder)
		}
	}
}
