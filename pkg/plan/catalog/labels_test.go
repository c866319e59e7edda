package catalog

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/nodelabels"
	"apportion.dev/apportion/pkg/gpu/products"
)

// words says what is known of a label.
func words(l Label) string {
	switch {
	case l.Absent:
		return "absent"
	case l.Undecided != "":
		return "undecided"
	case l.Values == nil:
		return "open"
	}
	return strings.Join(l.Values, "|")
}

func plannedLabels(t *testing.T, it InstanceType, policy Policy) map[string][]string {
	t.Helper()
	labels, err := (&Builder{Policy: policy}).Labels(it)
	if err != nil {
		t.Fatal(err)
	}
	return labels
}

func TestPlannedLabelsAreWhatTheNodeWrites(t *testing.T) {
	settings := map[string]Policy{
		"default":  {},
		"suffix":   {Labels: nodelabels.Options{Shared: true}},
		"replicas": {Devices: devicemodel.Policy{Sharing: devicemodel.SharingPolicy{Replicas: 4}}},
		"mps":      {Devices: devicemodel.Policy{Sharing: devicemodel.SharingPolicy{Replicas: 2, Rename: true, Strategy: devicemodel.StrategyMPS}}},
		"single":   {Devices: devicemodel.Policy{MIGStrategy: devicemodel.MIGStrategySingle}},
	}
	// These come from the machine's firmware and its rack.
	unknown := []string{"nvidia.com/gpu.machine", "nvidia.com/gpu.mode", nodelabels.Clique}
	for _, product := range products.All() {
		for _, migMode := range []bool{false, true} {
			if migMode && !modeNeedsReset(product) {
				continue
			}
			node := newFakeMachine(t, product, 2, Policy{DriverVersion: "580.95.05", MIGMode: migMode}).node(t, 2)
			for name, policy := range settings {
				policy.DriverVersion, policy.CUDADriverVersion, policy.MIGMode = "580.95.05", "13.0", migMode
				written := nodelabels.Of(node, devicemodel.Build(node, policy.Devices.ForDriver(DefaultDriverName)), nil, policy.Labels)
				planned := plannedLabels(t, InstanceType{Name: "test", Product: product, GPUs: 2}, policy)
				got := map[string]string{}
				for key, values := range planned {
					if strings.HasPrefix(key, "nvidia.com/") && len(values) > 0 {
						got[key] = strings.Join(values, "|")
					}
				}
				for _, key := range unknown {
					if _, has := written[key]; has && LabelOf("", planned, key).Undecided != "" {
						delete(written, key)
					}
				}
				if diff := cmp.Diff(written, got); diff != "" || len(got) < 20 {
					t.Errorf("%s, %s, MIG mode %t: %d labels (-written +planned):\n%s", product.Name, name, migMode, len(got), diff)
				}
			}
		}
	}
}

// The values are from the list of instance types of Karpenter's provider for AWS, from Azure's
// naming conventions as its provider parses them, and from Google's documentation.
func TestWhatIsKnownOfALabel(t *testing.T) {
	const ec2, sku, gce, gke = "karpenter.k8s.aws/instance-", "karpenter.azure.com/sku-", "karpenter.k8s.gcp/instance-", "cloud.google.com/"
	for name, want := range map[string]map[string]string{
		"g6e.12xlarge": {
			ec2 + "category": "g", ec2 + "family": "g6e", ec2 + "generation": "6", ec2 + "size": "12xlarge", ec2 + "cpu": "48", ec2 + "memory": "393216",
			ec2 + "gpu-name": "l40s", ec2 + "gpu-manufacturer": "nvidia", ec2 + "gpu-count": "4", ec2 + "gpu-memory": "45776",
			ec2 + "hypervisor": "nitro", ec2 + "cpu-manufacturer": "amd", ec2 + "local-nvme": "3800", ec2 + "network-bandwidth": "100000",
			ec2 + "accelerator-name": "absent", ec2 + "ebs-bandwidth": "undecided", "eks.amazonaws.com/instance-gpu-name": "l40s",
			"eks.amazonaws.com/nodegroup": "undecided", "topology.k8s.aws/zone-id": "undecided", "karpenter.sh/nodepool": "undecided", "karpenter.sh/initialized": "true",
			gke + "gke-nodepool": "absent", "agentpool": "absent", sku + "family": "absent", "doks.digitalocean.com/gpu-model": "absent",

			"nvidia.com/gpu.product": "NVIDIA-L40S", "nvidia.com/gpu.family": "ada-lovelace", "nvidia.com/mig.capable": "false",
			"nvidia.com/mig.strategy": "absent", "nvidia.com/mig-1g.10gb.count": "absent", "nvidia.com/gpu.clique": "absent", "apportion.dev/gpu-products": "absent",
			"nvidia.com/cuda.driver.major": "undecided", "nvidia.com/gpu.machine": "undecided", "nvidia.com/gpu.deploy.driver": "undecided", "gpu.nvidia.com/class": "undecided",
			"feature.node.kubernetes.io/pci-10de.present": "true", "feature.node.kubernetes.io/cpu-cpuid.AVX512F": "undecided",

			"beta.kubernetes.io/arch": "amd64", "beta.kubernetes.io/os": "linux", "beta.kubernetes.io/instance-type": "g6e.12xlarge",
			"node-role.kubernetes.io/control-plane": "absent", "node-role.kubernetes.io/worker": "open", "example.com/team": "open", "notnvidia.com/gpu": "open", "nvidia.com": "open",
		},
		"gr6.8xlarge":      {ec2 + "category": "gr", ec2 + "generation": "6", ec2 + "gpu-memory": "22888"},
		"p6-b200.48xlarge": {ec2 + "category": "p", ec2 + "generation": "6", ec2 + "family": "p6-b200", ec2 + "gpu-name": "b200", "nvidia.com/gpu.clique": "undecided"},
		"g6f.2xlarge":      {ec2 + "gpu-count": "0", ec2 + "gpu-memory": "5722", "nvidia.com/gpu.count": "1", "nvidia.com/vgpu.present": "true"},
		"g5g.metal":        {ec2 + "hypervisor": "", ec2 + "size": "metal", ec2 + "local-nvme": "absent", ec2 + "gpu-name": "t4g", "kubernetes.io/arch": "arm64"},
		"g7e.2xlarge":      {ec2 + "gpu-name": "rtx-pro-server-6000"},

		"p6e-gb200.36xlarge": {ec2 + "family": "p6e-gb200", ec2 + "gpu-name": "undecided"},

		"Standard_NC24ads_A100_v4": {
			sku + "name": "Standard_NC24ads_A100_v4", sku + "family": "N", sku + "series": "NCads_v4", sku + "version": "4", sku + "cpu": "24", sku + "memory": "225280",
			sku + "gpu-name": "A100", sku + "gpu-manufacturer": "nvidia", sku + "gpu-count": "1", "kubernetes.azure.com/accelerator": "nvidia", "accelerator": "nvidia",
			"agentpool": "undecided", "kubernetes.azure.com/agentpool": "undecided", ec2 + "family": "absent",
		},
		"Standard_ND96asr_v4":            {sku + "series": "NDasr_v4", sku + "gpu-name": "A100", sku + "gpu-count": "8"},
		"Standard_ND128isr_NDR_GB200_v6": {sku + "series": "NDisr_v6", sku + "gpu-name": "GB200"},

		"g2-standard-8": {
			gke + "gke-accelerator": "nvidia-l4", gke + "machine-family": "g2", gke + "gke-gpu": "true", gke + "gke-nodepool": "undecided", gke + "gke-tpu-topology": "absent",
			gce + "category": "g", gce + "family": "g2", gce + "generation": "2", gce + "shape": "standard", gce + "size": "8", gce + "cpu": "8", gce + "memory": "32768",
			gce + "gpu-name": "nvidia-l4", gce + "gpu-count": "1", "eks.amazonaws.com/nodegroup": "absent",
		},
		"a2-highgpu-2g":       {gke + "gke-accelerator": "nvidia-tesla-a100", gke + "gke-accelerator-count": "2", gce + "gpu-count": "undecided"},
		"a2-ultragpu-1g":      {gke + "gke-accelerator": "nvidia-a100-80gb"},
		"a3-highgpu-8g":       {gke + "gke-accelerator": "nvidia-h100-80gb"},
		"a3-megagpu-8g":       {gke + "gke-accelerator": "nvidia-h100-mega-80gb"},
		"a4x-maxgpu-4g-metal": {gke + "gke-accelerator": "nvidia-gb300", gke + "machine-family": "a4x", gce + "generation": "4", gce + "size": "4g"},
	} {
		it := lookup(t, name)
		labels, got := plannedLabels(t, it, Policy{}), map[string]string{}
		for key := range want {
			got[key] = words(LabelOf(it.Cloud, labels, key))
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestLabelsOfCloudsOnOtherMachines(t *testing.T) {
	for _, test := range []struct{ cloud, key, want string }{
		{"", "cloud.google.com/gke-nodepool", "undecided"},
		{"lab", "cloud.google.com/gke-nodepool", "absent"},
		{"digitalocean", "doks.digitalocean.com/gpu-model", "undecided"},
		{"lab", "karpenter.sh/initialized", "undecided"},
		{"lab", "nvidia.com/gpu.product", "undecided"}, // Nothing is known of its GPUs.
	} {
		if got := words(LabelOf(test.cloud, nil, test.key)); got != test.want {
			t.Errorf("%s in cloud %q is %s, want %s", test.key, test.cloud, got, test.want)
		}
	}
}

func TestEveryTypeHasItsSizeAndItsCloudsLabels(t *testing.T) {
	needed := map[string][]string{
		AWS:   {"karpenter.k8s.aws/instance-family", "karpenter.k8s.aws/instance-generation", "eks.amazonaws.com/instance-cpu"},
		Azure: {"karpenter.azure.com/sku-series", "karpenter.azure.com/sku-gpu-name"},
		GCP:   {"cloud.google.com/gke-accelerator", "cloud.google.com/machine-family"},
	}
	table, err := ec2Table()
	if err != nil {
		t.Fatal(err)
	}
	rows := maps.Clone(table)
	for _, it := range Types() {
		if it.CPUs < 2 || it.MemoryMiB < int64(it.CPUs)<<11 || it.MemoryMiB > int64(it.CPUs)<<15 {
			t.Errorf("%s has %d CPUs and %d MiB, want 2 to 32 GiB for each", it.Name, it.CPUs, it.MemoryMiB)
		}
		labels := CloudLabels(it)
		for _, key := range needed[it.Cloud] {
			if len(labels[key]) != 1 {
				t.Errorf("%s has no label %s", it.Name, key)
			}
		}
		for key, values := range labels {
			if wrong := slices.Concat(validation.IsQualifiedName(key), validation.IsValidLabelValue(strings.Join(values, "|"))); len(wrong) > 0 {
				t.Errorf("%s: %s=%v: %v", it.Name, key, values, wrong)
			}
		}
		if _, has := rows[it.Name]; has != (it.Cloud == AWS) {
			t.Errorf("%s: has a row in ec2.csv: %t", it.Name, has)
		}
		delete(rows, it.Name)
	}
	if len(rows) > 0 {
		t.Errorf("ec2.csv has types that the catalog lacks: %v", slices.Sorted(maps.Keys(rows)))
	}
}

func TestAllocatable(t *testing.T) {
	for name, want := range map[string][3]int64{
		// As Karpenter's provider for AWS lists them.
		"g4dn.xlarge": {3920, 14481, 29}, "g4dn.16xlarge": {63770, 241490, 58}, "g5.12xlarge": {47810, 173400, 737},
		"g5g.xlarge": {3920, 6525, 58}, "g6.48xlarge": {191450, 718987, 737}, "g6e.12xlarge": {47810, 360157, 292},
		"g6f.large": {1930, 7002, 20}, "g7.24xlarge": {95690, 346715, 1514}, "g7e.48xlarge": {191450, 1932558, 632},
		"p3.16xlarge": {63770, 459304, 234}, "p4d.24xlarge": {95690, 1082712, 737}, "p5.4xlarge": {15890, 240830, 118},
		"p5.48xlarge": {191450, 1938410, 100}, "p6-b300.48xlarge": {191450, 3877198, 198},
		// 92.5% of 16384 MiB, less 1024 + 819 + 819 for the kubelet and 100 for eviction.
		"g2-standard-4": {3920, 12393, 110},
		// 60 + 40 + 40 millicores; 92.5% of 28672 MiB, less 1024 + 819 + 819 + 737 and 750.
		"Standard_NC4as_T4_v3": {3860, 22372, 110},
	} {
		a := Allocatable(lookup(t, name))
		if got := [3]int64{a.Cpu().MilliValue(), a.Memory().Value() >> 20, a.Pods().Value()}; got != want {
			t.Errorf("%s has millicores, MiB and pods %v, want %v", name, got, want)
		}
	}
	if got := Allocatable(InstanceType{GPUs: 1}); got != nil {
		t.Errorf("a type of unknown size has %v", got)
	}
}

func TestRegionOfAZone(t *testing.T) {
	for _, test := range []struct{ cloud, zone, want string }{
		{AWS, "us-east-1a", "us-east-1"}, {AWS, "us-gov-west-1b", "us-gov-west-1"}, {AWS, "us-west-2-lax-1a", "us-west-2"},
		{GCP, "europe-west4-b", "europe-west4"}, {Azure, "westus2-3", "westus2"},
		{AWS, "zone-a", ""}, {Azure, "0", ""}, {"lab", "us-east-1a", ""},
	} {
		if got := strings.Join(Purchase{Cloud: test.cloud, Zone: test.zone}.Labels()[corev1.LabelTopologyRegion], ""); got != test.want {
			t.Errorf("zone %s of %s is in region %q, want %q", test.zone, test.cloud, got, test.want)
		}
	}
}

func TestAProviderWritesOnlyItsOwnLabels(t *testing.T) {
	all := CloudLabels(lookup(t, "g5.xlarge"))
	for group, want := range map[string]string{
		"karpenter.k8s.aws": "aws g5 undecided", "eks.amazonaws.com": "aws undecided g5", "karpenter.kwok.sh": " g5 g5",
	} {
		labels := LabelsUnder(group, all)
		got := CloudOfNodeClass(group) + " " + words(LabelOf(AWS, labels, "karpenter.k8s.aws/instance-family")) + " " + words(LabelOf(AWS, labels, "eks.amazonaws.com/instance-family"))
		if got != want {
			t.Errorf("under %s: %q, want %q", group, got, want)
		}
	}
}
