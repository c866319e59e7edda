package kueue

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/tools/cache"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/page"
)

func TestTeamsBorrowAutomatically(t *testing.T) {
	if testing.Short() {
		t.Skip("needs minutes to build Kueue; make e2e-long runs it")
	}
	r := startWith(t, documented(t, "teams-change.yaml"), ofDemo(t, "configuration.yaml"), 8, "node-a", "node-b")
	r.standInForKubelets()
	r.followTheGuide()

	r.hold("teaching", "a team borrows with unchanged requests", 16)

	// Research's eight GPUs are spare. Production and teaching own the other eight.
	r.shell("kubectl apply -n production -f demo/kueue/sweep.yaml")
	r.hold("production", "two borrowers divide the spare GPUs", 6+4)
	r.hold("teaching", "two borrowers divide the spare GPUs", 2+4)
	r.explains("production", `kubectl describe workloads.kueue.x-k8s.io`)

	r.shell("kubectl apply -f demo/teams/train.yaml")
	r.says("^node-b$", "get pods -n research --field-selector=status.phase=Running -o jsonpath={..nodeName}")
	r.hold("production", "the owner has its GPUs back", 6)
	r.hold("teaching", "the owner has its GPUs back", 2)
	r.says("^$", "get jobs -A -o jsonpath={..status.failed}")
}

// hold waits until a team has so many pods that run.
func (r rig) hold(team, why string, pods int) {
	r.Helper()
	r.Log(why)
	r.says(fmt.Sprintf("^x{%d}$", pods), "get pods -n "+team+" --field-selector=status.phase=Running -o go-template={{range(.items)}}x{{end}}")
}

// explains runs the command that the answer for a pod which Kueue holds gives, which must find one Workload.
func (r rig) explains(team, command string) {
	r.Helper()
	pod := r.shell("kubectl get pods -n " + team + " --field-selector=status.phase=Pending -o jsonpath={.items[0].metadata.name}")
	answer := strings.Join(strings.Fields(r.shell("apportion explain -n "+team+" "+pod+" || test $? = 3")), " ")
	_, rest, found := strings.Cut(answer, "`"+command)
	arguments, _, _ := strings.Cut(rest, "`")
	if !found || strings.Count(r.shell(command+arguments), "\nKind: ") != 1 {
		r.Errorf("the answer leads to no Workload: %s", answer)
	}
}

func (r rig) followTheGuide() {
	steps, err := page.Read(filepath.Join(repository, "docs/guides/schedulers.md"))
	must(r.T, err)
	for _, step := range slices.DeleteFunc(steps, func(step page.Step) bool { return step.Command == "" }) {
		r.shell(step.Command)
	}
}

// shell runs a command line in the repository.
func (r rig) shell(line string) string {
	r.Helper()
	cli, err := cluster.Program(r.Context(), "apportion")
	must(r.T, err)
	command := exec.CommandContext(r.Context(), "bash", "-o", "pipefail", "-c", `kubectl() { "$KUBE" kubectl "$@"; }; apportion() { "$CLI" "$@"; }; `+line)
	command.Dir = repository
	command.Env = append(os.Environ(), "KUBE="+r.central.Kube(), "CLI="+cli, "KUBECONFIG="+r.central.Kubeconfig(), "KUBECACHEDIR="+r.TempDir())
	output, err := command.CombinedOutput()
	if err != nil {
		r.Fatalf("%s: %v\n%s", line, err, output)
	}
	return string(output)
}

// standInForKubelets starts each pod that is bound, and ends each that is deleted.
func (r rig) standInForKubelets() {
	ctx, cancel := context.WithCancel(r.Context())
	see := func(pod *corev1.Pod) {
		pods, phase := r.client.CoreV1().Pods(pod.Namespace), corev1.PodRunning
		if pod.DeletionTimestamp != nil {
			phase = corev1.PodFailed
		}

		var err error
		switch {
		case pod.Spec.NodeName == "":
		case pod.Status.Phase != phase:
			_, err = pods.Patch(ctx, pod.Name, types.MergePatchType, fmt.Appendf(nil, `{"status":{"phase":%q}}`, phase), metav1.PatchOptions{}, "status")
		case phase == corev1.PodFailed:
			err = pods.Delete(ctx, pod.Name, *metav1.NewDeleteOptions(0))
		}
		if err != nil && !apierrors.IsNotFound(err) && ctx.Err() == nil {
			r.Error(err)
		}
	}

	factory := informers.NewSharedInformerFactory(r.client, 0)
	_, err := factory.Core().V1().Pods().Informer().AddEventHandler(cache.ResourceEventHandlerFuncs{
		UpdateFunc: func(_, pod any) { see(pod.(*corev1.Pod)) },
	})
	must(r.T, err)
	factory.Start(ctx.Done())
	r.Cleanup(func() {
		cancel()
		factory.Shutdown()
	})
}
