// Command allocate answers questions with the allocator of kube-scheduler 1.38, whose libraries
// cannot be linked into a program of the main module. The differential test of package solver asks it.
//
// It reads one JSON question after the other from standard input, and writes one JSON answer for each.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	draapi "k8s.io/dynamic-resource-allocation/api"
	"k8s.io/dynamic-resource-allocation/cel"
	"k8s.io/dynamic-resource-allocation/structured"
)

// features are what kube-scheduler 1.38 turns on by default.
var features = structured.Features{
	AdminAccess:             true,
	ConsumableCapacity:      true,
	DeviceBindingAndStatus:  true,
	DeviceTaints:            true,
	FractionalCapacityRange: true,
	ListTypeAttributes:      true,
	OptionalNodeOperations:  true,
	PartitionableDevices:    true,
	PrioritizedList:         true,
}

// question asks which devices Claims get together on Node.
type question struct {
	Node            *corev1.Node                 `json:"node"`
	Slices          []*resourceapi.ResourceSlice `json:"slices"`
	Classes         classList                    `json:"classes"`
	Claims          []*resourceapi.ResourceClaim `json:"claims"`
	AllocatedClaims []*resourceapi.ResourceClaim `json:"allocatedClaims"`
	// MaxSteps limits the search.
	MaxSteps int `json:"maxSteps"`
}

// answer has neither results nor an error if the claims do not fit.
type answer struct {
	Results []resourceapi.AllocationResult `json:"results"`
	Error   string                         `json:"error,omitempty"`
	// Cut says that the search needs more than MaxSteps.
	Cut   bool  `json:"cut,omitempty"`
	Steps int64 `json:"steps"`
}

func main() {
	if err := serve(os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "allocate:", err)
		os.Exit(1)
	}
}

func serve(in io.Reader, out io.Writer) error {
	selectors := cel.NewCache(100, cel.Features{EnableConsumableCapacity: true, EnableListTypeAttributes: true})
	questions, answers := json.NewDecoder(in), json.NewEncoder(out)
	for questions.More() {
		var q question
		if err := questions.Decode(&q); err != nil {
			return fmt.Errorf("read a question: %w", err)
		}
		a, err := allocate(q, selectors)
		if err != nil {
			a.Error, a.Cut = err.Error(), errors.Is(err, errCut)
		}
		if err := answers.Encode(a); err != nil {
			return fmt.Errorf("write an answer: %w", err)
		}
	}
	return nil
}

func allocate(q question, selectors *cel.Cache) (answer, error) {
	published := make([]*draapi.ResourceSlice, len(q.Slices))
	for i, slice := range q.Slices {
		published[i] = &draapi.ResourceSlice{}
		if err := draapi.Convert_v1_ResourceSlice_To_api_ResourceSlice(slice, published[i], nil); err != nil {
			return answer{}, err
		}
	}
	var allocations []*resourceapi.AllocationResult
	for _, claim := range q.AllocatedClaims {
		allocations = append(allocations, claim.Status.Allocation)
	}
	var held structured.AllocatedState
	structured.AddToAllocatedState(&held, slices.Values(allocations), features)

	ctx := &stepLimit{Context: context.Background(), left: q.MaxSteps}
	allocator, err := structured.NewAllocator(ctx, features, held, q.Classes, published, selectors)
	if err != nil {
		return answer{}, err
	}
	results, err := allocator.Allocate(ctx, q.Node, q.Claims)
	// The type of the statistics is internal.
	statistics := reflect.ValueOf(allocator).MethodByName("GetStats").Call(nil)[0]
	return answer{Results: results, Steps: statistics.FieldByName("NumAllocateOneInvocations").Int()}, err
}

// classList is the allocator's lister of DeviceClasses.
type classList []*resourceapi.DeviceClass

func (l classList) List() ([]*resourceapi.DeviceClass, error) { return l, nil }

func (l classList) Get(name string) (*resourceapi.DeviceClass, error) {
	i := slices.IndexFunc(l, func(class *resourceapi.DeviceClass) bool { return class.Name == name })
	if i < 0 {
		return nil, fmt.Errorf("there is no DeviceClass %s", name)
	}
	return l[i], nil
}

var errCut = errors.New("the search takes too many steps")

// stepLimit is a context that ends after so many checks. The allocator checks it at each step.
type stepLimit struct {
	context.Context
	left int
}

func (s *stepLimit) Err() error {
	if s.left--; s.left < 0 {
		return errCut
	}
	return nil
}
