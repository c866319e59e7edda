package check

import (
	"strings"
	"testing"

	"apportion.dev/apportion/pkg/gpu/measure"
)

func TestJudge(t *testing.T) {
	n := nodeWith("a", h100(1), small(1))
	judges := map[Feature]func(*measure.Report) Row{
		WholeGPU:  func(r *measure.Report) Row { return judgeWhole(n, n.devices[0], r) },
		Partition: func(r *measure.Report) Row { return judgePartition(n, n.devices[1], r) },
		Share:     func(r *measure.Report) Row { return judgeShare(n, n.devices[0], r) },
		MPS:       func(r *measure.Report) Row { return judgeMPS(n, 132, r) },
	}
	type edit func(*measure.Report)
	sized := func(multiprocessors int, mebibytes uint64) edit {
		return func(r *measure.Report) {
			r.Devices[0].Multiprocessors, r.Devices[0].MemoryBytes = multiprocessors, mebibytes<<20
		}
	}
	allocated := func(within, above *measure.Error) edit {
		return func(r *measure.Report) {
			r.Allocations = []measure.Allocation{{Bytes: 20388 << 20, Error: within}, {Bytes: 30582 << 20, Error: above}}
		}
	}
	client := func(multiprocessors int, mps *bool) edit {
		return func(r *measure.Report) { r.Context = &measure.Context{Multiprocessors: multiprocessors, MPS: mps} }
	}
	ended := func(e measure.Error) edit { return func(r *measure.Report) { *r = measure.Report{Error: &e} } }
	noMemory := &measure.Error{Code: 2}
	for _, test := range []struct {
		name    string
		feature Feature
		edit    edit
		status  Status
		says    string
	}{
		{"right", WholeGPU, func(*measure.Report) {}, Pass, "CUDA 13.0 sees only its H100"},
		{"another GPU", WholeGPU, func(r *measure.Report) { r.Devices[0].UUID = uuidOf(2) }, Fail, "sees GPU-00000002"},
		{"two GPUs", WholeGPU, func(r *measure.Report) { r.Devices = append(r.Devices, measure.Device{}) }, Fail, "sees 2 devices"},
		{"wrong numbers", WholeGPU, func(r *measure.Report) { r.Kernel.Wrong = 3 }, Fail, "3 of the kernel's 256"},
		{"no kernel", WholeGPU, func(r *measure.Report) { r.Kernel = nil }, Fail, "incomplete"},
		{"no library", WholeGPU, ended(measure.Error{NotLoaded: true}), Fail, "install the NVIDIA driver's CUDA library"},
		{"no fabric manager", WholeGPU, ended(measure.Error{Code: 802}), Fail, "nvidia-fabricmanager"},
		{"no nvidia-uvm", WholeGPU, ended(measure.Error{Code: 999}), Fail, "nvidia-uvm"},

		{"as published", Partition, sized(16, 9984), Pass, "16 of 16 published multiprocessors and 9984 MiB of 9984 MiB"},
		{"a little reserved", Partition, sized(16, 9485), Pass, "9485 MiB"},
		{"too little memory", Partition, sized(16, 9484), Fail, "9484 MiB"},
		{"too few multiprocessors", Partition, sized(14, 9984), Fail, "14 of 16"},
		{"the whole GPU", Partition, sized(132, 81000), Fail, "132 of 16"},

		{"limited", Share, allocated(nil, noMemory), Pass, "a share of 40776 MiB got 20388 MiB and was refused 30582 MiB more"},
		{"not limited", Share, allocated(nil, nil), Fail, "not enforced"},
		{"limited to less", Share, allocated(noMemory, noMemory), Fail, "was refused 20388 MiB"},
		{"refused for another reason", Share, allocated(nil, &measure.Error{Code: 1}), Fail, "not for lack of memory"},
		{"nothing tried", Share, func(*measure.Report) {}, Fail, "tried 0 allocations"},

		{"half", MPS, client(66, new(true)), Pass, "66 of 132"},
		{"rounded down, on an old driver", MPS, client(58, nil), Pass, "58 of 132"},
		{"far less", MPS, client(56, new(true)), Fail, "56 of 132"},
		{"more", MPS, client(68, new(true)), Fail, "68 of 132"},
		{"no daemon, on an old driver", MPS, client(132, nil), Fail, "132 of 132"},
		{"no daemon", MPS, client(132, new(false)), Fail, "without MPS"},
		{"no server", MPS, ended(measure.Error{Code: 805}), Fail, "kubectl logs -n system kubelet-plugin-a -c mps"},
	} {
		t.Run(string(test.feature)+"/"+test.name, func(t *testing.T) {
			report := goodReport()
			test.edit(report)
			row := judges[test.feature](report)
			if row.Status != test.status || !strings.Contains(row.Measured+" "+row.Advice, test.says) || (row.Advice == "") != (row.Status == Pass) {
				t.Errorf("got %+v, want %s and %q, and advice only for a failure", row, test.status, test.says)
			}
		})
	}
}

func TestCUDAsErrorReachesTheTable(t *testing.T) {
	report := findReport("a warning of the library\n{}\n" +
		`{"cudaVersion":"12.4","error":{"call":"cuInit","code":100,"name":"CUDA_ERROR_NO_DEVICE","text":"no CUDA-capable device is detected\u001b[2J"}}` + "\n")
	if report == nil {
		t.Fatal("no report was found")
	}
	n := nodeWith("a", h100(1))
	row := judgeWhole(n, n.devices[0], report)
	row.Feature, row.Node = WholeGPU, "a"
	text := strings.Join(strings.Fields(newResult([]Row{row}, nil).Text()), " ")
	for _, want := range []string{`gpu fail a cuInit: CUDA_ERROR_NO_DEVICE (100): no CUDA-capable device is detected\x1b[2J`, "What to do gpu: check that", "0 passed, 1 failed, 0 skipped."} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is not in %q", want, text)
		}
	}
}

func TestAResultPassesOnlyIfSomethingWasChecked(t *testing.T) {
	for _, test := range []struct {
		first, second Status
		want          bool
	}{{Pass, Skipped, true}, {Pass, Fail, false}, {Skipped, Skipped, false}} {
		if got := newResult([]Row{{Status: test.first}, {Status: test.second}}, nil).Passed; got != test.want {
			t.Errorf("%s and %s: passed is %t", test.first, test.second, got)
		}
	}
}
