package nodelabels

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/gpu/products"
)

// read is a fake machine with GPUs, whose first has partitions of these profiles at slices 0, 1, ...
func read(t *testing.T, gpus string, profiles ...string) inventory.Node {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	machine, err := fakegpu.Create(t.TempDir(), fakegpu.Spec{Node: "node-a", DriverVersion: "580.95.05", GPUs: strings.Fields(gpus)})
	must(err)
	for start, profile := range profiles {
		_, err := machine.CreateMIG("0", profile, start)
		must(err)
	}
	source := inventory.NewNVML(inventory.Options{Library: machine.NVML(), SysFS: machine.SysFS()})
	node, err := source.Snapshot(t.Context())
	must(err)
	must(source.Close())
	return node
}

func of(node inventory.Node, last map[string]string) map[string]string {
	return Of(node, devicemodel.Build(node, devicemodel.Policy{}), last, Options{})
}

// parse reads "name=value" pairs in NVIDIA's domain.
func parse(pairs string) map[string]string {
	labels := map[string]string{}
	for pair := range strings.FieldsSeq(pairs) {
		name, value, _ := strings.Cut(pair, "=")
		labels["nvidia.com/"+name] = value
	}
	return labels
}

func wantAmong(t *testing.T, got map[string]string, pairs string) {
	t.Helper()
	for key, want := range parse(pairs) {
		if got[key] != want {
			t.Errorf("%s is %q, want %q", key, got[key], want)
		}
	}
}

func TestAllLabelsOfANode(t *testing.T) {
	node := read(t, "t4 t4")
	node.Machine = "Standard PC (Q35 + ICH9, 2009)"
	want := parse(`gpu.present=true gpu.product=Tesla-T4 gpu.count=2 gpu.memory=15360 gpu.family=turing gpu.mode=compute
		gpu.machine=Standard-PC-Q35-ICH9-2009 gpu.compute.major=7 gpu.compute.minor=5 gpu.replicas=1 gpu.sharing-strategy=none mig.capable=false
		mps.capable=false vgpu.present=false
		cuda.driver-version.full=580.95.05 cuda.driver-version.major=580 cuda.driver-version.minor=95 cuda.driver-version.revision=05
		cuda.driver.major=580 cuda.driver.minor=95 cuda.driver.rev=05
		cuda.runtime-version.full=13.0 cuda.runtime-version.major=13 cuda.runtime-version.minor=0 cuda.runtime.major=13 cuda.runtime.minor=0`)
	if diff := cmp.Diff(want, of(node, nil)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestAVirtualGPU(t *testing.T) {
	wantAmong(t, of(read(t, "vgpu-a10-8q"), nil), "vgpu.present=true")
}

func TestEveryProductOfTheCatalog(t *testing.T) {
	want := map[string]string{
		"a100-pcie-80gb":    "NVIDIA-A100-80GB-PCIe 81920 ampere 8 0 true",
		"a100-sxm4-40gb":    "NVIDIA-A100-SXM4-40GB 40960 ampere 8 0 true",
		"a100-sxm4-80gb":    "NVIDIA-A100-SXM4-80GB 81920 ampere 8 0 true",
		"a10g":              "NVIDIA-A10G 23028 ampere 8 6 false",
		"a30":               "NVIDIA-A30 24576 ampere 8 0 true",
		"b200":              "NVIDIA-B200 183359 blackwell 10 0 true",
		"b300":              "NVIDIA-B300-SXM6-AC 275040 blackwell 10 3 false",
		"gb200":             "NVIDIA-GB200 189471 blackwell 10 0 true",
		"gb300":             "NVIDIA-GB300 284208 blackwell 10 3 false",
		"gh200-96gb":        "NVIDIA-GH200-480GB 97871 hopper 9 0 true",
		"h100-nvl-94gb":     "NVIDIA-H100-NVL 95830 hopper 9 0 true",
		"h100-sxm5-80gb":    "NVIDIA-H100-80GB-HBM3 81559 hopper 9 0 true",
		"h200-sxm5-141gb":   "NVIDIA-H200 143771 hopper 9 0 true",
		"l4":                "NVIDIA-L4 23034 ada-lovelace 8 9 false",
		"l40s":              "NVIDIA-L40S 46068 ada-lovelace 8 9 false",
		"rtx-4090":          "NVIDIA-GeForce-RTX-4090 24564 ada-lovelace 8 9 false",
		"rtx-pro-4500-32gb": "NVIDIA-RTX-PRO-4500-Blackwell-Server-Edition 32623 blackwell 12 0 false",
		"rtx-pro-6000-96gb": "NVIDIA-RTX-PRO-6000-Blackwell-Server-Edition 97887 blackwell 12 0 true",
		"t4":                "Tesla-T4 15360 turing 7 5 false",
		"t4g":               "NVIDIA-T4G 15360 turing 7 5 false",
		"v100-sxm2-16gb":    "Tesla-V100-SXM2-16GB 16384 volta 7 0 false",
		"v100-sxm2-32gb":    "Tesla-V100-SXM2-32GB 32768 volta 7 0 false",
		"vgpu-a10-12q":      "NVIDIA-A10-12Q 12288 ampere 8 6 false",
		"vgpu-a10-24q":      "NVIDIA-A10-24Q 24512 ampere 8 6 false",
		"vgpu-a10-4q":       "NVIDIA-A10-4Q 4096 ampere 8 6 false",
		"vgpu-a10-8q":       "NVIDIA-A10-8Q 8192 ampere 8 6 false",
		"vgpu-l4-12q":       "NVIDIA-L4-12Q 12288 ada-lovelace 8 9 false",
		"vgpu-l4-3q":        "NVIDIA-L4-3Q 3072 ada-lovelace 8 9 false",
		"vgpu-l4-6q":        "NVIDIA-L4-6Q 6144 ada-lovelace 8 9 false",
	}
	for _, product := range products.All() {
		labels := of(read(t, product.Name), nil)
		var values []string
		for name := range strings.FieldsSeq("gpu.product gpu.memory gpu.family gpu.compute.major gpu.compute.minor mig.capable") {
			values = append(values, labels["nvidia.com/"+name])
		}
		if got := strings.Join(values, " "); got != want[product.Name] {
			t.Errorf("%s has %q, want %q", product.Name, got, want[product.Name])
		}
	}
}

func TestPartitionsThatAnAdministratorMade(t *testing.T) {
	labels := of(read(t, "h100-sxm5-80gb", "1g.10gb", "1g.10gb", "1g.10gb+me"), nil)
	wantAmong(t, labels, `mig.strategy=mixed mig-1g.10gb.count=2 mig-1g.10gb.product=NVIDIA-H100-80GB-HBM3-MIG-1g.10gb
		mig-1g.10gb.memory=9984 mig-1g.10gb.multiprocessors=16 mig-1g.10gb.slices.gi=1 mig-1g.10gb.engines.ofa=0
		mig-1g.10gb.me.count=1 mig-1g.10gb.me.engines.ofa=1 mig-3g.40gb.count=`)
	wantAmong(t, of(read(t, "h100-sxm5-80gb"), labels), "mig.strategy= mig-1g.10gb.count=")
}

// The labels are those of GPU Feature Discovery 0.20 with the strategy "mixed".
func TestAPartOfAPartitionIsNotLabelledAsAllOfIt(t *testing.T) {
	node := read(t, "h100-sxm5-80gb", "3g.40gb")
	node.GPUs[0].MIG.Instances[0].Part = inventory.MIGPart{Slices: 1, Multiprocessors: 16}

	wantAmong(t, of(node, nil), `mig-1c.3g.40gb.count=1 mig-1c.3g.40gb.multiprocessors=16 mig-1c.3g.40gb.slices.ci=1
		mig-1c.3g.40gb.slices.gi=3 mig-1c.3g.40gb.product=NVIDIA-H100-80GB-HBM3-MIG-1c.3g.40gb mig-3g.40gb.count=`)
}

func TestSeveralProducts(t *testing.T) {
	node := read(t, "l4 t4 t4")
	labels := of(node, nil)
	wantAmong(t, labels, "gpu.product=Tesla-T4 gpu.count=2 gpu.memory=15360")
	if labels[Products] != "2" {
		t.Errorf("%s is %q, want 2", Products, labels[Products])
	}
	model := devicemodel.Build(node, devicemodel.Policy{Exclude: []string{"Tesla T4"}})
	wantAmong(t, Of(node, model, nil, Options{Shared: true}), "gpu.product=NVIDIA-L4-SHARED gpu.count=1")
}

func TestClique(t *testing.T) {
	node := read(t, "b200 b200")
	wantAmong(t, of(node, nil), "gpu.clique=")
	node.GPUs[1].Condition.FabricClique = "cluster.1"
	wantAmong(t, of(node, nil), "gpu.clique=cluster.1")
	node.GPUs[0].Condition.FabricClique = "cluster.2"
	wantAmong(t, of(node, parse("gpu.clique=cluster.1")), "gpu.clique=")
}

func TestLabelsOutlastAFailureOfNVMLButNotTheGPUs(t *testing.T) {
	last := of(read(t, "t4 t4"), nil)
	for name, fail := range map[string]func(*inventory.Node){
		"no driver":  func(n *inventory.Node) { *n = inventory.Node{Problem: "it is not loaded"} },
		"no name":    func(n *inventory.Node) { n.GPUs[1].ProductName = "" },
		"no memory":  func(n *inventory.Node) { n.GPUs[0].MemoryBytes = nil },
		"no version": func(n *inventory.Node) { n.DriverVersion = inventory.Version{} },
	} {
		node := read(t, "t4 t4")
		fail(&node)
		if diff := cmp.Diff(last, of(node, last)); diff != "" {
			t.Errorf("%s (-before +after):\n%s", name, diff)
		}
	}
	if left := of(inventory.Node{}, last); len(left) > 0 {
		t.Errorf("a node without GPUs has %v", left)
	}
}
