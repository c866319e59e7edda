package preemption

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// overdue is a reservation as an operator that no longer runs has left it.
const overdue = `{"spec": {"taints": [{"key": "apportion.dev/preempting", "value": "1", "effect": "NoSchedule"}]}, "metadata": {"annotations": {"apportion.dev/preemption":
  "{\"version\":1,\"pods\":[{\"namespace\":\"team\",\"name\":\"train\",\"uid\":\"1\"}],\"value\":\"1\",\"deadline\":\"2020-01-01T00:00:00Z\"}"}}}`

func (r *rig) leaveReservation(t *testing.T) {
	t.Helper()
	_, err := r.client.CoreV1().Nodes().Patch(t.Context(), nodeName, types.MergePatchType, []byte(overdue), metav1.PatchOptions{})
	must(t, err)
}

func (r *rig) testHelm(t *testing.T) {
	t.Run("turned off during a reservation", func(t *testing.T) {
		r.configure(t, on)
		s := r.newScene(t)
		s.reserve()
		r.configure(t, off)
		r.wantNoLeftovers(t)
		s.wantDeleted("quick", "slow")
	})
	t.Run("doctor's commands release a node", r.testDoctor)
	t.Run("an upgrade continues a reservation", func(t *testing.T) {
		r.configure(t, on)
		s := r.newScene(t)
		s.reserve()
		// The hook, a new operator and a new plugin all have to start on the reserved node.
		r.configure(t, withFleet)
		r.kubectl(t, "delete pods --selector=app.kubernetes.io/component=kubelet-plugin")
		r.awaitRollout(t)
		s.letGo()
		s.wantRoom("urgent", "quick", "slow")
	})
	t.Run("rolled back during a reservation", func(t *testing.T) {
		r.configure(t, withFleet)
		s := r.newScene(t)
		s.reserve()
		r.helm(t, "rollback", "1", "--force-conflicts")
		r.values = off
		r.wantNoLeftovers(t)
		s.wantDeleted("quick", "slow")
	})
	t.Run("uninstalled with a node that is still reserved", func(t *testing.T) {
		r.configure(t, off)
		r.leaveReservation(t)
		r.helm(t, "uninstall")
		r.wantNoLeftovers(t)
	})
}

func (r *rig) testDoctor(t *testing.T) {
	r.configure(t, off)
	r.leaveReservation(t)
	text := r.apportion(t, "doctor")
	t.Log("\n" + text)
	commands := regexp.MustCompile(`(?m)^  (kubectl (?:--kubeconfig \S+ )?taint .*)$`).FindStringSubmatch(text)
	if commands == nil || !strings.Contains(text, "team/train") {
		t.Fatal("it names no pod or no command")
	}
	shell := exec.CommandContext(t.Context(), "sh", "-c", commands[1])
	shell.Env = append(os.Environ(), "PATH="+filepath.Dir(r.cluster.Kubectl()))
	if output, err := shell.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, output)
	}
	r.wantNoLeftovers(t)
}
