package driver

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"text/template"

	"google.golang.org/grpc"
	resourceapi "k8s.io/api/resource/v1"
	drapb "k8s.io/kubelet/pkg/apis/dra/v1"
	registerapi "k8s.io/kubelet/pkg/apis/pluginregistration/v1"

	"apportion.dev/apportion/pkg/testing/manual"
)

// The operations during which a fault happens.
const preparing, holding, unpreparing, starting, publishing = "prepare", "hold", "unprepare", "start", "publish"

var operations = [5]string{preparing, holding, unpreparing, starting, publishing}

// What an operation does while there is a fault. After it everything works.
const works, refused, waits = "works", "refused until it is over", "waits until it is over"

// fault is a row of the matrix.
type fault struct {
	name, how string
	// before changes the node before its driver starts.
	before func(*scene)
	// strike begins the fault, and end ends it; nil if it is over at once.
	strike, end func(*scene)
	// refusal is a part of what the kubelet is told where Prepare is refused, and wholeNode are
	// the operations during which no claim of the node can be prepared.
	refusal   string
	wholeNode []string
	// compute is the percentage of the GPU's compute that the first claim has, if it is not to
	// be a partition.
	compute []string
	// want is what each of the operations does.
	want [5]string
}

// TestFaultMatrix takes the driver through each operation during each fault. The manual has
// the table of what it saw.
//
// It also checks that nothing is leaked. After the claims have ended there is no record, CDI spec,
// MIG partition or user of MPS left. The next claim gets the same device, and the node offers what
// it offered before.
func TestFaultMatrix(t *testing.T) {
	seen := make([][5]string, len(faults))
	t.Run("during", func(t *testing.T) {
		for i, f := range faults {
			t.Run(f.name, func(t *testing.T) {
				t.Parallel()
				f.run(t, &seen[i])
			})
		}
	})
	table := bytes.NewBufferString("| fault | refused | waits |\n|---|---|---|\n")
	for i, f := range faults {
		if seen[i] != f.want {
			t.Logf("The manual's table is not compared: not all of %q ran", f.name)
			return
		}
		fmt.Fprintf(table, "| **%s**: %s |", f.name, f.how)
		byOutcome := map[string][]string{}
		for j, outcome := range seen[i] {
			byOutcome[outcome] = append(byOutcome[outcome], operations[j])
		}
		for _, outcome := range []string{refused, waits} {
			fmt.Fprintf(table, " %s |", strings.Join(byOutcome[outcome], ", "))
		}
		table.WriteString("\n")
	}
	manual.Check(t, "../../../docs/development/reliability.md", template.FuncMap{"matrix": table.String})
}

// run notes in seen what was asserted.
func (f fault) run(t *testing.T, seen *[5]string) {
	s := &scene{fault: f, rig: newStoppedRig(t, nil, "h100-sxm5-80gb", "a100-sxm4-40gb")}
	// Without events the driver polls, and ends at once.
	s.must(s.machine.HideSymbols("nvmlEventSetCreate"))
	if f.before != nil {
		f.before(s)
	}
	s.start()
	s.offered = s.published(devicesOfH100 + 1)
	s.device, s.memory = faulty+"-mig-3g-40gb-4", "40448Mi"
	if f.compute != nil {
		s.device, s.memory = faulty, "81559Mi"
	}
	for i, op := range operations {
		if !t.Failed() {
			t.Log("During:", op)
			s.play(op, f.want[i])
			seen[i] = f.want[i]
		}
	}
}

// The GPU with the fault, an H100, and the A100 beside it.
const faulty, neighbour = "gpu-b58867e9", "gpu-706a819c"

// scene is a node during the fault.
type scene struct {
	*rig
	fault  fault
	during string
	// offered are the devices that are published without a fault.
	offered []resourceapi.Device
	// device is what the first claim gets, with all its memory.
	device, memory string
	first          *drapb.Claim
	// hang is what hanging calls wait for.
	hang atomic.Pointer[hang]
	// users are the users of MPS.
	users sync.Map
}

// play has one operation happen during the fault, and checks that nothing is leaked or given twice
// and that the neighbour is not harmed.
func (s *scene) play(op, want string) {
	s.during = op
	first := s.claimOf(op+"-first", s.device, s.memory, s.fault.compute...)
	second := s.claimOf(op+"-second", s.device, s.memory, s.fault.compute...)
	beside, next := s.claim(op+"-beside", neighbour), s.claim(op+"-next", neighbour)
	s.first = first
	s.must(s.ask(beside))
	if op != preparing && op != publishing {
		s.must(s.ask(first))
	}
	if op == starting {
		s.stop()
	}
	s.fault.strike(s)
	ended := s.operate(second, want)
	s.must(s.takeBack(beside))
	if !slices.Contains(s.fault.wholeNode, op) {
		s.must(s.ask(next))
	}
	if s.fault.end != nil {
		s.fault.end(s)
	}
	ended()
	s.must(s.ask(next))
	s.must(s.takeBack(next))
	if op != unpreparing && op != publishing {
		s.must(s.ask(first))
		if err := s.ask(second); err == nil || !strings.Contains(err.Error(), "team/"+first.Name) {
			s.t.Errorf("the device was given twice, or its holder is not named: %v", err)
		}
	}
	for _, claim := range []*drapb.Claim{first, second} {
		s.must(s.takeBack(claim))
		s.eventually("no record, CDI spec, partition or user of MPS is left", func() bool {
			left, err := filepath.Glob(filepath.Join(s.config.Dir(), "claims", "*.json"))
			s.must(err)
			s.users.Range(func(user, _ any) bool { left = append(left, user.(string)); return true })
			return len(slices.Concat(left, s.specs(), s.partitions())) == 0
		})
		if claim == first {
			s.must(s.ask(second))
		}
	}
	s.eventually("the same devices are offered as before", func() bool {
		return slices.EqualFunc(s.devices(), s.offered, func(a, b resourceapi.Device) bool { return a.Name == b.Name })
	})
}

// operate does the operation, and returns what is to be done when the fault is over.
func (s *scene) operate(second *drapb.Claim, want string) (ended func()) {
	if s.during == publishing {
		return s.plugIn(want)
	}
	call := map[string]func() error{
		preparing:   func() error { return s.ask(s.first) },
		unpreparing: func() error { return s.takeBack(s.first) },
		holding: func() error {
			if s.ask(second) == nil {
				return errors.New("the device was given twice")
			}
			return nil
		},
		starting: func() error { s.start(); s.register(); return nil },
	}[s.during]
	if want == waits {
		answer := make(chan error, 1)
		go func() { answer <- call() }()
		<-s.hang.Load().entered
		return func() { s.must(<-answer) }
	}
	if err := call(); want == works && err != nil || want == refused && (err == nil || !strings.Contains(err.Error(), s.fault.refusal)) {
		s.t.Errorf("%v, want that it %s %s", err, want, s.fault.refusal)
	}
	return func() {}
}

// plugIn adds a GPU, which is to be published now or when the fault is over.
func (s *scene) plugIn(want string) (ended func()) {
	// After the others on the bus: the fake's NVML would give them other indices at once.
	uuid, err := s.machine.AddGPU("l4", 9)
	s.must(err)
	published := func() {
		s.eventually("the new GPU and the neighbour are published without a taint", func() bool {
			return len(slices.DeleteFunc(s.devices(), func(d resourceapi.Device) bool {
				own := d.Attributes["uuid"].StringValue
				return len(d.Taints) > 0 || d.Name != neighbour && (own == nil || *own != uuid)
			})) == 2
		})
	}
	if want == works {
		published()
	}
	return func() { published(); s.must(s.machine.RemoveGPU(uuid)) }
}

// ask has the kubelet prepare a claim, and returns the error it gets if that fails.
func (s *scene) ask(claim *drapb.Claim) error {
	request := &drapb.NodePrepareResourcesRequest{Claims: []*drapb.Claim{claim}}
	response, err := drapb.NewDRAPluginClient(s.conn).NodePrepareResources(s.t.Context(), request, grpc.WaitForReady(true))
	if err == nil && response.Claims[claim.Uid].Error != "" {
		err = errors.New(response.Claims[claim.Uid].Error)
	}
	return err
}

// register has the kubelet find the driver, and returns when the driver serves.
func (s *scene) register() {
	client := registerapi.NewRegistrationClient(s.connect(s.config.registrationSocket()))
	info, err := client.GetInfo(s.t.Context(), &registerapi.InfoRequest{}, grpc.WaitForReady(true))
	s.must(err)
	_, err = client.NotifyRegistrationStatus(s.t.Context(), &registerapi.RegistrationStatus{PluginRegistered: true})
	s.must(err)
	s.conn = s.connect(info.Endpoint)
	s.prepare()
}

// takeBack has the kubelet unprepare a claim.
func (s *scene) takeBack(claim *drapb.Claim) error {
	if e := s.unprepare(claim)[claim.Uid].Error; e != "" {
		return errors.New(e)
	}
	return nil
}
