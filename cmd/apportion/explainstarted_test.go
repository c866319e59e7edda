package main

import (
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"apportion.dev/apportion/pkg/plan/plantest"
)

func warningAbout(kind string, object metav1.Object, reason, message string, age time.Duration) *corev1.Event {
	return &corev1.Event{
		Namespace: "team-a", Name: object.GetName() + reason, Type: corev1.EventTypeWarning, Reason: reason, Message: message,
		InvolvedObject: corev1.ObjectReference{Kind: kind, Name: object.GetName(), UID: object.GetUID()}, LastTimestamp: metav1.NewTime(time.Now().Add(-age)),
	}
}

func TestExplainSaysWhatHasHappenedToAPodsGPU(t *testing.T) {
	c := plantest.New(t)
	c.AddNode(plantest.Node{Name: "a", GPUs: 2})
	for _, name := range []string{"llm", "calm"} {
		c.AddPod(plantest.Pod{Namespace: "team-a", Name: name, Node: "a", Wants: plantest.Share("19Gi"), Owner: "StatefulSet"})
	}
	c.AddPod(plantest.Pod{Namespace: "team-b", Name: "notebook", Node: "a", Wants: plantest.Share("10Gi")})
	c.AddPod(plantest.Pod{Namespace: "team-a", Name: "crashes", Node: "a", Wants: plantest.Share("19Gi"), Edit: func(pod *corev1.Pod) {
		ended := corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 1, Reason: "Error"}}
		pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "main", RestartCount: 3, LastTerminationState: ended}}
	}})
	in := c.Input()
	preempted := warningAbout("Pod", &metav1.ObjectMeta{Name: "jupyter", UID: "evicted"}, "Preempted", "Evicted from node a", time.Minute)
	preempted.Type = corev1.EventTypeNormal
	objects := append(c.Objects(), preempted,
		warningAbout("Pod", in.Pods[0], "MemoryOverrun", "It uses more than its share", time.Minute),
		warningAbout("Pod", &metav1.ObjectMeta{Name: "calm", UID: "an earlier pod"}, "GPUProblem", "lost", time.Minute),
		warningAbout("Pod", &metav1.ObjectMeta{Name: "train-x7k2p", UID: "gone"}, "GPUUnhealthy", "Device gpu-1: lost", time.Minute),
		warningAbout("ReplicaSet", &metav1.ObjectMeta{Name: "ocr-5d8f7"}, "FailedCreate", "failed calling webhook", time.Minute),
		warningAbout("ReplicaSet", &metav1.ObjectMeta{Name: "old-5d8f7"}, "FailedCreate", "failed calling webhook", 50*time.Minute))

	for _, cluster := range []*clients{fakeCluster(t, objects...), asMember(fakeCluster(t, objects...))} {
		for what, want := range map[string]string{
			"llm":        `^Pod team-a/llm has used more GPU memory than its share. Request more.* Running on node a, with gpu-\w+.*MemoryOverrun, from 6\ds ago, says: It uses`,
			"sts/llm":    `^Pod team-a/llm has used more GPU memory`,
			"jupyter":    `^Pod team-a/jupyter was evicted for a pod with a higher priority.* no longer exists`,
			"crashes":    `^Pod team-a/crashes has failed. Its container main exited with 1 \(Error\), and has the restart count 3. It has a share of 19Gi`,
			"job/train":  `^Pod team-a/train-x7k2p has had a fault of its GPU.* no longer exists.*gpu-1: lost`,
			"deploy/ocr": `^ReplicaSet team-a/ocr-5d8f7 cannot create a pod.*failed calling webhook`,
		} {
			wantExplanation(t, cluster, what+" -n team-a --instance-types g6.xlarge", want, "notebook|team-b")
		}

		if out, _, err := planCommand(t, cluster, "explain", "calm", "-n", "team-a"); err != nil || !strings.HasPrefix(out, "Nothing is known") {
			t.Errorf("a pod without trouble gives %q, %v", out, err)
		}
		for _, name := range []string{"deploy/old", "deploy/oc"} {
			if _, _, err := planCommand(t, cluster, "explain", name, "-n", "team-a"); err == nil || !strings.Contains(err.Error(), "has no pods") {
				t.Errorf("%s gives %v", name, err)
			}
		}
	}
}

func TestExplainNamesTheDeadNodeThatHoldsTheQuota(t *testing.T) {
	c := plantest.New(t)
	c.AddNode(plantest.Node{Name: "a", GPUs: 1})
	c.AddPod(plantest.Pod{Namespace: "team-a", Name: "serve", Node: "a", Wants: plantest.GPUs(1), Owner: "StatefulSet", Edit: func(pod *corev1.Pod) {
		pod.DeletionTimestamp = new(metav1.NewTime(time.Now().Add(-6 * time.Minute)))
		pod.DeletionGracePeriodSeconds = new(int64(1))
	}})
	quota := &corev1.ResourceQuota{Namespace: "team-a", Name: "gpus"}
	quota.Spec.Hard = corev1.ResourceList{"requests.nvidia.com/gpu": {}}
	objects := append(c.Objects(), quota)
	for _, object := range objects {
		switch object := object.(type) {
		case *corev1.Node:
			object.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionUnknown}}
		case *corev1.Pod:
			object.Status.Conditions = []corev1.PodCondition{{Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue, Reason: "DeletionByTaintManager"}}
		}
	}

	for _, cluster := range []*clients{fakeCluster(t, objects...), asMember(fakeCluster(t, objects...))} {
		wantExplanation(t, cluster, "sts/serve -n team-a --instance-types g6.xlarge",
			"quotas still count the claims.*Only if that machine is off.*kubectl taint node a node.kubernetes.io/out-of-service", "kubelet's log")
	}
}

func TestExplainAdvisesNoStrategyThatTheDeploymentHas(t *testing.T) {
	deployment := &appsv1.Deployment{Namespace: "team-a", Name: "serve"}
	deployment.Spec.Strategy.RollingUpdate = &appsv1.RollingUpdateDeployment{MaxSurge: new(intstr.FromInt32(0))}
	for _, c := range []*clients{teamAtItsQuota(t), asMember(teamAtItsQuota(t), "resourceslices", "deviceclasses")} {
		if _, err := c.typed.AppsV1().Deployments("team-a").Create(t.Context(), deployment, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
		wantExplanation(t, c, "serve-new -n team-a --instance-types g6.xlarge", "Other pods have taken the room.*Raise the quota", "maxSurge")
	}
}

func TestExplainNamesTheRuleOfATaint(t *testing.T) {
	c := plantest.New(t)
	c.AddNode(plantest.Node{Name: "a", GPUs: 1})
	c.AddPod(plantest.Pod{Name: "waits", ExtendedGPUs: 1, CPU: "6"})
	rule := &resourceapi.DeviceTaintRule{Name: "forgotten", Spec: resourceapi.DeviceTaintRuleSpec{
		DeviceSelector: &resourceapi.DeviceTaintSelector{Pool: new("a")}, Taint: resourceapi.DeviceTaint{Key: "example.com/repair", Effect: resourceapi.DeviceTaintEffectNoSchedule},
	}}
	wantExplanation(t, fakeCluster(t, append(c.Objects(), rule)...), "waits --instance-types g6.xlarge", "the DeviceTaintRule forgotten", "^$")
}

func TestNoCommandCountsOnAStuckPod(t *testing.T) {
	for late, stuck := range map[time.Duration]bool{time.Minute: false, time.Hour: true} {
		c := plantest.New(t)
		c.AddNode(plantest.Node{Name: "a", GPUs: 1})
		c.AddPod(plantest.Pod{Name: "stuck", Node: "a", Wants: plantest.GPUs(1), Edit: func(pod *corev1.Pod) {
			pod.DeletionTimestamp = new(metav1.NewTime(time.Now().Add(-late)))
		}})
		c.AddPod(plantest.Pod{Name: "waits", ExtendedGPUs: 1})

		out, _, err := planCommand(t, fakeCluster(t, c.Objects()...), "simulate", "--cluster", "--instance-types", "g6.xlarge")
		if err != nil || strings.Contains(out, "g6.xlarge") != stuck {
			t.Errorf("%s late, simulate gives %v:\n%s", late, err, out)
		}
		out, _, err = planCommand(t, fakeCluster(t, c.Objects()...), "defrag", "--pod", "waits")
		if (err != nil) != stuck || strings.Contains(out, "past its grace period") != stuck {
			t.Errorf("%s late, defrag gives %v:\n%s", late, err, out)
		}
	}
}
