package defrag_test

import (
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/pkg/plan/defrag"
	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/simulate"
)

func decoded[T any](t *testing.T, text string) (all []*T) {
	t.Helper()
	if text == "" {
		return nil
	}
	all = []*T{new(T)}
	if err := yaml.UnmarshalStrict([]byte("{metadata: {namespace: default, name: x, uid: owner-x}, "+text+"}"), all[0]); err != nil {
		t.Fatal(err)
	}
	return all
}

func TestOnlyAPodThatComesBackIsMoved(t *testing.T) {
	const ignore = "{action: Ignore, onPodConditions: [{type: DisruptionTarget, status: 'True'}]}"
	all := defrag.Options{Jobs: true, Critical: true, Groups: true, LocalData: true}
	for name, test := range map[string]struct {
		pod, job, set, quota string
		want                 simulate.ObstacleKind
		// asked says that an option lets it move.
		asked bool
	}{
		"a Job without a retry":        {job: "spec: {backoffLimit: 0}", want: simulate.ObstacleRetries},
		"a Job with one":               {job: "spec: {backoffLimit: 1}"},
		"a Job that has used its six":  {job: "status: {failed: 5, uncountedTerminatedPods: {failed: [u]}}", want: simulate.ObstacleRetries},
		"a Job that ignores evictions": {job: "spec: {backoffLimit: 0, podFailurePolicy: {rules: [" + ignore + "]}}"},
		"a Job that fails by exit code": {
			job: "spec: {podFailurePolicy: {rules: [{action: FailJob, onExitCodes: {operator: NotIn, values: [0]}}, " + ignore + "]}}", want: simulate.ObstacleRetries,
		},
		"an index without a retry":  {job: "spec: {backoffLimit: 99, backoffLimitPerIndex: 0}", want: simulate.ObstacleRetries},
		"a changed template":        {pod: "metadata: {labels: {controller-revision-hash: old}}", set: "status: {updateRevision: new}", want: simulate.ObstacleChanged},
		"the same template":         {pod: "metadata: {labels: {controller-revision-hash: old}}", set: "status: {updateRevision: old}"},
		"above a quota":             {quota: "status: {hard: {pods: 1}, used: {pods: 2}}", want: simulate.ObstacleQuota},
		"at a quota":                {quota: "status: {hard: {pods: 2}, used: {pods: 2}}"},
		"above a quota on services": {quota: "status: {hard: {services: 1, requests.storage: 1}, used: {services: 2, requests.storage: 2}}"},
		"older than a quota on CPU": {quota: "status: {hard: {limits.cpu: 9}}", want: simulate.ObstacleQuota},
		"critical":                  {pod: "spec: {priority: 2000000000}", want: simulate.ObstacleCritical, asked: true},
		"a LeaderWorkerSet":         {pod: "metadata: {labels: {leaderworkerset.sigs.k8s.io/name: l}}", want: simulate.ObstacleGroup, asked: true},
		"Ray's head":                {pod: "metadata: {labels: {ray.io/node-type: head}}", want: simulate.ObstacleGroup, asked: true},
		"Ray's worker":              {pod: "metadata: {labels: {ray.io/node-type: worker}}"},
		"an emptyDir":               {pod: "spec: {volumes: [{name: v, emptyDir: {}}]}", want: simulate.ObstacleLocalData, asked: true},
		"shared memory":             {pod: "spec: {volumes: [{name: v, emptyDir: {medium: Memory}}]}"},
		"GKE's profile":             {pod: "spec: {schedulerName: gke.io/optimize-utilization-scheduler}"},
	} {
		t.Run(name, func(t *testing.T) {
			c := plantest.New(t)
			c.AddNode(plantest.Node{Name: "a", Product: plantest.L4, GPUs: 2})
			c.AddPod(plantest.Pod{Name: "anchor", Node: "a", Wants: plantest.Share("4Gi"), Owner: plantest.NoOwner})
			c.AddPod(plantest.Pod{Name: "x", Node: "a", Wants: plantest.Share("4Gi"), OnGPUs: []int{1}, Edit: func(pod *corev1.Pod) {
				if err := yaml.Unmarshal([]byte(test.pod), pod); err != nil {
					t.Fatal(err)
				}
			}})
			in := c.Input()
			in.Jobs, in.StatefulSets = decoded[batchv1.Job](t, test.job), decoded[appsv1.StatefulSet](t, test.set)
			in.Quotas = decoded[corev1.ResourceQuota](t, test.quota)
			for _, options := range []defrag.Options{{Jobs: true}, all} {
				plan, err := defrag.Make(t.Context(), in, options)
				switch moves := test.want == "" || test.asked && options.Critical; {
				case err != nil:
					t.Fatal(err)
				case moves && (plan.Moves() != 1 || !plan.Steps[0].Moves[0].Downtime):
					t.Errorf("with %+v: %+v, want one move with downtime", options, plan)
				case !moves && (plan.Moves() != 0 || plan.Blocked[1].Obstacle.Kind != test.want):
					t.Errorf("with %+v: %+v, want the obstacle %s", options, plan, test.want)
				}
			}
		})
	}
}
