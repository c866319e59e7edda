package doctor

import (
	"slices"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// daemonSet is for three nodes, of which some have a pod, and some of those an updated one.
func daemonSet(name, chart, component string, current, updated int32) appsv1.DaemonSet {
	set := appsv1.DaemonSet{Namespace: "gpu", Name: name, UID: "set",
		Labels: map[string]string{"app.kubernetes.io/name": chart, "app.kubernetes.io/instance": "stack", "app.kubernetes.io/component": component},
		Status: appsv1.DaemonSetStatus{DesiredNumberScheduled: 3, CurrentNumberScheduled: current, UpdatedNumberScheduled: updated}}
	set.Spec.Template.Spec.Containers = []corev1.Container{{Name: "plugin"}}
	if chart == "apportion" && component == "kubelet-plugin" {
		set.Spec.Template.Spec.Containers[0].Args = []string{"--driver-name=gpu.apportion.dev"}
	}
	return set
}

func TestOnlyOurDaemonSetsThatLackPodsAreCandidates(t *testing.T) {
	onDelete := func(set appsv1.DaemonSet) appsv1.DaemonSet {
		set.Spec.UpdateStrategy.Type = appsv1.OnDeleteDaemonSetStrategyType
		return set
	}
	sets := []appsv1.DaemonSet{
		daemonSet("complete", "apportion", "kubelet-plugin", 3, 3),
		daemonSet("new node", "apportion", "kubelet-plugin", 2, 2),
		daemonSet("update without a new pod", "apportion", "kubelet-plugin", 3, 0),
		daemonSet("update without the old pod", "apportion", "kubelet-plugin", 2, 0),
		onDelete(daemonSet("paused", "apportion", "kubelet-plugin", 3, 0)),
		onDelete(daemonSet("imex", "apportion", "imex", 2, 0)),
		daemonSet("exporter", "apportion", "exporter", 0, 0),
		daemonSet("another exporter", "prometheus", "exporter", 0, 0),
		daemonSet("another driver", "network", "kubelet-plugin", 0, 0),
	}

	var got []string
	for _, set := range maybeRefused(sets) {
		got = append(got, set.Name)
	}
	want := []string{"new node", "update without a new pod", "update without the old pod", "imex", "exporter"}
	if !slices.Equal(got, want) {
		t.Errorf("the candidates are %q, want %q", got, want)
	}
}

var refusedAt = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

func minutesAgo(minutes int) metav1.Time {
	return metav1.NewTime(refusedAt.Add(-time.Duration(minutes) * time.Minute))
}

func TestOnlyACurrentRefusalIsAProblem(t *testing.T) {
	set := daemonSet("plugin", "apportion", "kubelet-plugin", 3, 1)
	owners := []metav1.OwnerReference{{UID: set.UID, Controller: new(true)}}
	old := corev1.Event{LastTimestamp: minutesAgo(40), Message: "old"}
	events := []corev1.Event{old, {LastTimestamp: minutesAgo(17), Message: "recent"}, old}

	for name, test := range map[string]struct {
		events  []corev1.Event
		pod     metav1.ObjectMeta
		refused bool
	}{
		"an ordinary rollout":         {},
		"an old Event":                {events: events[:1]},
		"the longest wait to retry":   {events, metav1.ObjectMeta{OwnerReferences: owners, CreationTimestamp: minutesAgo(18)}, true},
		"a pod was created since":     {events, metav1.ObjectMeta{OwnerReferences: owners, CreationTimestamp: minutesAgo(1)}, false},
		"the first retry succeeded":   {events, metav1.ObjectMeta{OwnerReferences: owners, CreationTimestamp: minutesAgo(17)}, false},
		"a later update has begun":    {events, metav1.ObjectMeta{OwnerReferences: owners, DeletionTimestamp: new(minutesAgo(0))}, false},
		"a pod is stuck terminating":  {events, metav1.ObjectMeta{OwnerReferences: owners, DeletionTimestamp: new(minutesAgo(60))}, true},
		"another profile has its pod": {events, metav1.ObjectMeta{CreationTimestamp: minutesAgo(1)}, true},
	} {
		got := whyRefused(&set, test.events, []corev1.Pod{{ObjectMeta: test.pod}}, Options{Now: refusedAt})
		if (got != "") != test.refused || (test.refused && !strings.Contains(got, "2 of 3 nodes lack an up-to-date pod: recent.")) {
			t.Errorf("%s: the problem is %q", name, got)
		}
	}
}

func TestBurstableIsNamedOnlyWhereItCanHelp(t *testing.T) {
	const maximum = "maximum memory usage per Container is 1Gi, but limit is 2Gi"
	for _, test := range []struct {
		container, request, limit, message string
		named                              bool
	}{
		{"plugin", "0", "2Gi", maximum, true},
		{"plugin", "0", "2Gi", "exceeded quota: rule, requested: limits.memory=2Gi, used: limits.memory=4Gi, limited: limits.memory=4Gi", true},
		{"plugin", "0", "2Gi", "exceeded quota: rule, requested: pods=1, used: pods=2, limited: pods=2", false},
		{"plugin", "0", "2Gi", "minimum memory usage per Container is 16Mi, but request is 0", false},
		{"plugin", "0", "2Gi", `violates PodSecurity "baseline:latest": host namespaces (hostPID=true)`, false},
		{"plugin", "1Gi", "2Gi", maximum, false},
		{"plugin", "0", "4Gi", maximum, false},
		{"exporter", "0", "2Gi", maximum, false},
	} {
		set := daemonSet("plugin", "apportion", "kubelet-plugin", 0, 0)
		set.Spec.Template.Spec.Containers = []corev1.Container{{Name: test.container, Resources: corev1.ResourceRequirements{
			Requests: corev1.ResourceList{corev1.ResourceMemory: resource.MustParse(test.request)},
			Limits:   corev1.ResourceList{corev1.ResourceMemory: resource.MustParse(test.limit)},
		}}}

		got := whyRefused(&set, []corev1.Event{{LastTimestamp: minutesAgo(0), Message: test.message}}, nil, Options{Now: refusedAt})
		if !strings.Contains(got, test.message+". Change the rule") || strings.Contains(got, "burstable: never") != test.named {
			t.Errorf("%+v: the problem is %q", test, got)
		}
	}
}

func TestTheCommandNamesTheClusterAndTheQuotedRefusalIsUnchanged(t *testing.T) {
	const refusal = "use kubectl apply only in office hours"
	options := Options{Now: refusedAt, Kubeconfig: "/k", Context: "it's new"}

	got := whyRefused(&appsv1.DaemonSet{}, []corev1.Event{{LastTimestamp: minutesAgo(0), Message: refusal}}, nil, options)
	if !strings.Contains(got, refusal) || !strings.Contains(got, `run kubectl --kubeconfig /k --context 'it'\''s new' annotate daemonset`) {
		t.Errorf("the problem is %q", got)
	}
}
