package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	resourceapi "k8s.io/api/resource/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/busynodes"
)

const slicesPath = "/apis/resource.k8s.io/v1/resourceslices"

// busyCluster is the answers of an API server with nodes of 8 H100, of which claims hold seven.
func busyCluster(t *testing.T, version string, nodes int, policy devicemodel.Policy) map[string]string {
	t.Helper()
	inventory, err := busynodes.Inventory()
	if err != nil {
		t.Fatal(err)
	}
	uses := make([]busynodes.Use, busynodes.GPUs)
	for i := range 7 {
		uses[i].Whole = true
	}
	way := busynodes.Way{Policy: policy}
	contents := way.Slices(inventory, uses)
	var slices resourceapi.ResourceSliceList
	var gpuNodes fleet.GPUNodeList
	for i := range nodes {
		node := fleet.GPUNode{Status: fleet.GPUNodeStatus{GPUs: 8, Stage: fleet.StageReady},
			Name: fmt.Sprint("node-", i)}
		gpuNodes.Items = append(gpuNodes.Items, node)
		for _, slice := range way.Objects(node.Name, contents) {
			slices.Items = append(slices.Items, *slice)
		}
	}
	text := func(list any) string {
		data, err := json.Marshal(list)
		if err != nil {
			t.Fatal(err)
		}
		return string(data)
	}
	return map[string]string{
		"/version": fmt.Sprintf(`{"gitVersion": %q}`, version),
		"/api":     `{"versions": ["v1"]}`,
		"/apis":    `{"groups": [{"name": "resource.k8s.io", "versions": [{"groupVersion": "resource.k8s.io/v1", "version": "v1"}]}]}`,
		// Without the pods, doctor believes the GPUNodes.
		"/api/v1/namespaces/closed/pods":              "",
		"/apis/fleet.apportion.dev/v1alpha1/gpunodes": text(gpuNodes),
		slicesPath: text(slices),
	}
}

func TestDoctorAndPreflightTellALargeClusterWhatItPays(t *testing.T) {
	for _, test := range []struct {
		name, version string
		nodes         int
		policy        devicemodel.Policy
		// want is empty where nothing is to be said.
		want string
	}{
		{"1.37", "v1.37.2", 63, devicemodel.Policy{}, "sharing.enabled=false"},
		{"1.38", "v1.38.0", 63, devicemodel.Policy{}, "set partitions.wholeGPUsFirst=true"},
		{"small", "v1.37.2", 4, devicemodel.Policy{}, ""},
		{"1.37 without partitions", "v1.37.2", 63, devicemodel.Policy{NoPartitions: true}, "sharing.enabled=false"},
		{"1.38 without partitions", "v1.38.0", 63, devicemodel.Policy{NoPartitions: true}, ""},
		{"1.38 with whole GPUs first", "v1.38.0", 63, devicemodel.Policy{WholeGPUsFirst: true}, "partitions.enabled=false"},
	} {
		kubeconfig := kubeconfigFor(t, busyCluster(t, test.version, test.nodes, test.policy))
		for _, command := range []string{"doctor -n closed", "preflight"} {
			code, got := asPlugin(t, strings.Fields(command+" --context gpus --kubeconfig "+kubeconfig)...)
			said := strings.Contains(got, fmt.Sprintf("This cluster has %d GPUs", 8*test.nodes))
			if code != 0 || said != (test.want != "") || !strings.Contains(got, test.want) || strings.Contains(got, "was not checked") {
				t.Errorf("%s, %s: exit %d, want 0 and %q in %s", test.name, command, code, test.want, got)
			}
		}
	}
}

func TestDoctorReadsSlicesOnlyOfALargeCluster(t *testing.T) {
	for _, test := range []struct {
		nodes int
		node  string
		warns bool
	}{{25, "", true}, {24, "", false}, {25, "node-1", false}} {
		answers := busyCluster(t, "v1.37.2", test.nodes, devicemodel.Policy{NoPartitions: true})
		answers[slicesPath] = ""
		code, got := asPlugin(t, strings.Fields("doctor "+test.node+" -n closed --context gpus --kubeconfig "+kubeconfigFor(t, answers))...)
		if warns := strings.Contains(got, "Whether sharing or partitions slow kube-scheduler was not checked"); code != 0 || warns != test.warns {
			t.Errorf("%+v, with slices forbidden: exit %d: %s", test, code, got)
		}
	}
}

func TestPreflightAdvisesAgainstSharingOnlyWhereNothingUsesIt(t *testing.T) {
	const (
		claimsPath = "/apis/resource.k8s.io/v1/resourceclaims"
		share      = `{"items": [{"spec": {"devices": {"requests": [{"exactly": {"capacity": {"requests": {"memory": "1Gi"}}}}]}}}]}`
		hami       = `{"items": [{"spec": {"containers": [{"resources": {"limits": {"nvidia.com/gpu": 1, "nvidia.com/gpumem": 900}}}]}}]}`
		none       = `{"items": []}`
	)
	replicas := devicemodel.Policy{Profiles: []string{"*"}, Sharing: devicemodel.SharingPolicy{Replicas: 2}}

	for name, test := range map[string]struct {
		version, claims, pods string
		policy                devicemodel.Policy
		advised               bool
	}{
		"unused":   {version: "v1.37.2", claims: none, pods: none, advised: true},
		"1.38":     {version: "v1.38.0", claims: none, pods: none},
		"a share":  {version: "v1.37.2", claims: share, pods: none},
		"HAMi":     {version: "v1.37.2", claims: none, pods: hami},
		"replicas": {version: "v1.37.2", claims: none, pods: none, policy: replicas},
	} {
		answers := busyCluster(t, test.version, 63, test.policy)
		answers[claimsPath] = test.claims
		answers["/api/v1/pods"] = test.pods

		_, got := asPlugin(t, "preflight", "--context=gpus", "--kubeconfig="+kubeconfigFor(t, answers))
		if !strings.Contains(got, "This cluster has 504 GPUs") || strings.Contains(got, "sharing.enabled=false") != test.advised {
			t.Errorf("%s: %s", name, got)
		}
	}
}
