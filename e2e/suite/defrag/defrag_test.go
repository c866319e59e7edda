// Package defrag tests "apportion defrag" on a cluster of its own that is like the one of "make demo".
package defrag

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"apportion.dev/apportion/build/image"
	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
	"apportion.dev/apportion/e2e/workload"
	"apportion.dev/apportion/pkg/gpu/cordon"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/defrag"
)

var must = shell.Must

type demo struct {
	*cluster.Cluster
	client kubernetes.Interface
	// program is run with kubeconfig, whose user has only the permissions that the guide lists.
	program, kubeconfig string
}

func start(t *testing.T) *demo {
	repository, err := image.FindRepository()
	must(t, err)
	d := &demo{kubeconfig: filepath.Join(t.TempDir(), "kubeconfig")}
	d.program, err = cluster.Program(t.Context(), "apportion")
	must(t, err)
	s := shell.Start(t, "defrag", cluster.DemoNodes...)
	d.Cluster = s.Cluster
	d.client = s.Client
	must(t, d.InstallDriver(t.Context(), map[string]any{"fake": map[string]any{"driverVersion": cluster.LimitingDriver}}))
	must(t, d.ApplyDemo(t.Context(), filepath.Join(repository, "demo")))
	// The demo leaves too few GPUs free for a replacement to go astray, and no space beside its partitions.
	d.kubectl(t, "delete pods one-gpu linked-gpus mig-by-size")

	guide, err := os.ReadFile(filepath.Join(repository, "docs/guides/making-room.md"))
	must(t, err)
	role := regexp.MustCompile("(?s)```yaml\n([^`]*name: apportion-defrag\n[^`]*)```").FindSubmatch(guide)
	if role == nil {
		t.Fatal("the guide has no ClusterRole apportion-defrag")
	}
	must(t, d.Apply(t.Context(), role[1]))
	d.kubectl(t, "create clusterrolebinding defrag --clusterrole=apportion-defrag --user=defrag")
	config, err := clientcmd.LoadFromFile(d.Kubeconfig())
	must(t, err)
	must(t, clientcmd.ResolveLocalPaths(config))
	for _, user := range config.AuthInfos {
		user.Impersonate = "defrag"
	}
	must(t, clientcmd.WriteToFile(*config, d.kubeconfig))
	return d
}

func (d *demo) kubectl(t *testing.T, command string, more ...string) string {
	t.Helper()
	output, err := d.RunKubectl(context.WithoutCancel(t.Context()), nil, append(strings.Fields(command), more...)...)
	must(t, err)
	return string(output)
}

// defrag runs the command, and returns its standard output, its standard error and its status.
func (d *demo) defrag(t *testing.T, flags string) (string, string, int) {
	t.Helper()
	var stdout, stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), d.program, strings.Fields("defrag --kubeconfig "+d.kubeconfig+" "+flags)...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), "NO_PROXY=*", "no_proxy=*"), &stdout, &stderr
	if err := cmd.Run(); cmd.ProcessState == nil {
		t.Fatal(err)
	}
	if !strings.Contains(flags, "json") {
		t.Logf("apportion defrag %s\n%s%s", flags, &stdout, &stderr)
	}
	return stdout.String(), stderr.String(), cmd.ProcessState.ExitCode()
}

func (d *demo) plan(t *testing.T) *defrag.Plan {
	t.Helper()
	stdout, stderr, status := d.defrag(t, "-o json")
	var plan defrag.Plan
	if err := json.Unmarshal([]byte(stdout), &plan); err != nil || status != 0 || stderr != "" {
		t.Fatalf("status %d, %v:\n%s%s", status, err, stdout, stderr)
	}
	return &plan
}

// used are the GPUs of which claims hold something.
func (d *demo) used(t *testing.T) (gpus []defrag.GPU) {
	t.Helper()
	claims, err := d.client.ResourceV1().ResourceClaims("default").List(t.Context(), metav1.ListOptions{})
	must(t, err)
	for _, claim := range claims.Items {
		if claim.Status.Allocation == nil {
			continue
		}
		for _, result := range claim.Status.Allocation.Devices.Results {
			name, err := devicemodel.Parse(result.Device)
			must(t, err)
			if gpu := (defrag.GPU{Node: result.Pool, Name: name.Whole().String()}); !slices.Contains(gpus, gpu) {
				gpus = append(gpus, gpu)
			}
		}
	}
	return gpus
}

func (d *demo) slices(t *testing.T) (all []*resourceapi.ResourceSlice) {
	t.Helper()
	list, err := d.client.ResourceV1().ResourceSlices().List(t.Context(), metav1.ListOptions{})
	must(t, err)
	for i := range list.Items {
		all = append(all, &list.Items[i])
	}
	return all
}

func (d *demo) open(t *testing.T) bool {
	all := d.slices(t)
	return slices.Equal(all, cordon.Lifted(all)) && !strings.Contains(d.kubectl(t, "get nodes --output=jsonpath={..annotations}"), cordon.Annotation)
}

func eventually(t *testing.T, done func() bool) {
	t.Helper()
	must(t, wait.PollUntilContextTimeout(t.Context(), 200*time.Millisecond, cluster.Patience, true, func(context.Context) (bool, error) { return done(), nil }))
}

// runAlone starts a workload of one pod, with a template of the demo, on a GPU that was free.
func (d *demo) runAlone(t *testing.T, kind, name, template string, edit func(*corev1.PodSpec)) defrag.GPU {
	t.Helper()
	used := d.used(t)
	for _, node := range cluster.DemoNodes {
		request := cordon.Request{Holder: t.Name(), Until: time.Now().Add(cluster.Patience)}
		for _, gpu := range used {
			if gpu.Node == node.Name {
				request.GPUs = append(request.GPUs, gpu.Name)
			}
		}
		value, err := request.Encode()
		must(t, err)
		d.kubectl(t, "annotate node "+node.Name, cordon.Annotation+"="+value)
		eventually(t, func() bool { return cordon.InEffect(d.slices(t), node.Name, request.GPUs) })
	}
	meta := metav1.ObjectMeta{Name: name, Labels: map[string]string{"app": name}}
	pod := corev1.PodTemplateSpec{Labels: meta.Labels, Spec: workload.UsesTemplate(name, template).Spec}
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	if edit != nil {
		edit(&pod.Spec)
	}
	var err error
	if apps, selector := d.client.AppsV1(), (&metav1.LabelSelector{MatchLabels: meta.Labels}); kind == "statefulset" {
		_, err = apps.StatefulSets("default").Create(t.Context(), &appsv1.StatefulSet{ObjectMeta: meta, Spec: appsv1.StatefulSetSpec{Selector: selector, Template: pod}}, metav1.CreateOptions{})
	} else {
		_, err = apps.Deployments("default").Create(t.Context(), &appsv1.Deployment{ObjectMeta: meta, Spec: appsv1.DeploymentSpec{Selector: selector, Template: pod}}, metav1.CreateOptions{})
	}
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(d.kubectl(t, "get pods,resourceclaims,events --output=wide"))
		}
		d.kubectl(t, "delete --cascade=foreground "+kind+"/"+name)
	})
	d.kubectl(t, "rollout status --timeout=3m "+kind+"/"+name)
	d.kubectl(t, "annotate nodes --all "+cordon.Annotation+"-")
	eventually(t, func() bool { return d.open(t) })
	return slices.DeleteFunc(d.used(t), func(gpu defrag.GPU) bool { return slices.Contains(used, gpu) })[0]
}

// askFor creates a pod that wants all of one GPU.
func (d *demo) askFor(t *testing.T, name string, gpu defrag.GPU) {
	t.Helper()
	selector := fmt.Sprintf(`device.attributes[%q].uuid.startsWith("GPU-%s")`, workload.Driver, strings.TrimPrefix(gpu.Name, "gpu-"))
	template := workload.Template(name, workload.Asks(workload.Request("gpu", workload.WholeOf(selector))))
	_, err := d.client.ResourceV1().ResourceClaimTemplates("default").Create(t.Context(), template, metav1.CreateOptions{})
	must(t, err)
	_, err = d.client.CoreV1().Pods("default").Create(t.Context(), workload.UsesTemplate(name, name), metav1.CreateOptions{})
	must(t, err)
	t.Cleanup(func() { d.kubectl(t, "delete pod "+name) })
}

func TestDefragOnTheDemoCluster(t *testing.T) {
	if testing.Short() {
		t.Skip("make e2e-long runs it")
	}
	d := start(t)

	t.Run("frees the GPUs that it promised, and takes no free one", func(t *testing.T) {
		before := d.used(t)
		want := []defrag.GPU{d.runAlone(t, "statefulset", "cache", "mig-by-profile", nil), d.runAlone(t, "deployment", "web", "limited-shares", nil)}
		plan := d.plan(t)
		var promised []defrag.GPU
		for _, step := range plan.Steps {
			promised = append(promised, step.Gains[0].GPU)
		}
		if plan.Before.FreeGPUs == 0 || len(promised) != 2 || !slices.Contains(promised, want[0]) || !slices.Contains(promised, want[1]) {
			d.defrag(t, "--all")
			t.Fatalf("it promises %v beside %d free GPUs; want %v beside some", promised, plan.Before.FreeGPUs, want)
		}
		stdout, _, status := d.defrag(t, "--apply")
		if total := fmt.Sprintf("Evicted 2 pods. Free GPUs: %d -> %d.", plan.Before.FreeGPUs, plan.Before.FreeGPUs+2); status != 0 || !strings.Contains(stdout, total) {
			t.Errorf("status %d, want 0 and %q", status, total)
		}
		if after := d.used(t); len(after) != len(before) || !d.open(t) {
			t.Fatalf("%v are in use, want only %v, and no cordon", after, before)
		}
		if events := d.kubectl(t, "get events --field-selector=reason=Defragmenting --output=name"); len(strings.Fields(events)) != 2 {
			t.Errorf("the Events are %q, want two", events)
		}
		for i, gpu := range want {
			d.askFor(t, fmt.Sprint("whole-", i), gpu)
		}
		d.kubectl(t, "wait --for=condition=Ready --timeout=2m pod/whole-0 pod/whole-1")
	})

	t.Run("makes room for a pending pod", func(t *testing.T) {
		d.askFor(t, "waits", d.runAlone(t, "deployment", "small", "limited-shares", nil))
		d.kubectl(t, "wait --for=condition=PodScheduled=false --timeout=1m pod/waits")
		if _, _, status := d.defrag(t, "--pod waits --apply"); status != 0 {
			t.Errorf("status %d", status)
		}
		d.kubectl(t, "wait --for=condition=Ready --timeout=2m pod/waits")
	})

	t.Run("moves no pod that a quota would keep from coming back", func(t *testing.T) {
		d.runAlone(t, "deployment", "tight", "limited-shares", nil)
		d.kubectl(t, "create quota tight --hard=pods=1")
		defer d.kubectl(t, "delete quota tight")
		d.kubectl(t, "wait --for=jsonpath={.status.used.pods} --timeout=1m quota/tight")
		if stdout, _, status := d.defrag(t, "--apply --all"); status != 0 || !strings.Contains(stdout, "ResourceQuota tight would refuse its replacement") {
			t.Errorf("status %d, want 0 and the quota", status)
		}
	})

	t.Run("leaves other GPUs open while a StatefulSet's pod ends", func(t *testing.T) {
		from := d.runAlone(t, "statefulset", "slow", "limited-shares", func(spec *corev1.PodSpec) {
			spec.TerminationGracePeriodSeconds, spec.Containers[0].Command = new(int64(30)), []string{"sleep", "86400"}
		})
		var run sync.WaitGroup
		defer run.Wait()
		run.Go(func() {
			if _, _, status := d.defrag(t, "--apply"); status != 0 {
				t.Errorf("status %d", status)
			}
		})
		d.kubectl(t, "wait --for=jsonpath={.metadata.deletionTimestamp} --timeout=2m pod/slow-0")
		uid := d.kubectl(t, "get pod slow-0 --output=jsonpath={.metadata.uid}")
		template := workload.Template("any", workload.Asks(workload.Request("gpu", workload.WholeOf(""))))
		_, err := d.client.ResourceV1().ResourceClaimTemplates("default").Create(t.Context(), template, metav1.CreateOptions{})
		must(t, err)
		_, err = d.client.CoreV1().Pods("default").Create(t.Context(), workload.UsesTemplate("any", "any"), metav1.CreateOptions{})
		must(t, err)
		defer d.kubectl(t, "delete pod any")
		d.kubectl(t, "wait --for=condition=PodScheduled --timeout=2m pod/any")
		if d.kubectl(t, "get pod slow-0 --ignore-not-found --output=jsonpath={.metadata.uid}") != uid {
			t.Error("a pod for a free GPU waited until the moved pod had ended")
		}
		if run.Wait(); slices.Contains(d.used(t), from) {
			t.Errorf("%s is still in use", from)
		}
	})

	t.Run("stops if a replacement cannot start, and leaves no taint", func(t *testing.T) {
		d.kubectl(t, "create configmap needed")
		d.runAlone(t, "deployment", "fragile", "limited-shares", func(spec *corev1.PodSpec) {
			spec.Containers[0].EnvFrom = []corev1.EnvFromSource{{ConfigMapRef: &corev1.ConfigMapEnvSource{Name: "needed"}}}
		})
		d.kubectl(t, "delete configmap needed")
		if _, stderr, status := d.defrag(t, "--apply --timeout 20s"); status != 1 || !strings.Contains(stderr, "is not ready") {
			t.Errorf("status %d, want 1 and a pod that is not ready", status)
		}
		if !d.open(t) {
			t.Error("GPUs are still cordoned")
		}
	})
}
