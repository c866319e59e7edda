package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/gpumodel"
)

// hang begins a hang of one GPU of a node, or of all if the UUID is empty. It ends the hang once
// exactly those GPUs are withheld, and waits until none is.
func (s *soak) hang(ctx context.Context, g gpu, uuid string, begin func() error) error {
	summary, err := g.machine.Summary()
	if err != nil {
		return err
	}
	hung := sets.New[string]()
	for _, other := range summary.GPUs {
		if uuid == "" || other.UUID == uuid {
			hung.Insert(other.UUID)
		}
	}

	err = begin()
	if err == nil {
		err = s.awaitWithheld(ctx, hung)
	}
	if err := errors.Join(err, g.machine.EndStalls("")); err != nil {
		return err
	}
	return s.awaitWithheld(ctx, sets.New[string]())
}

// failCleanups has no partition of a node destroyed during a hang, and for some time after it.
func (s *soak) failCleanups(ctx context.Context, g gpu, lasts time.Duration) (err error) {
	neighbors := slices.DeleteFunc(slices.Clone(s.gpus), func(other gpu) bool { return other.node.Name != g.node.Name })
	for _, other := range neighbors {
		err = errors.Join(err, g.machine.Fail(other.uuid, "mig-destroy", "in-use"))
	}

	err = errors.Join(err, s.hang(ctx, g, "", g.machine.HoldSharedLock))
	wait(ctx, lasts)

	for _, other := range neighbors {
		err = errors.Join(err, g.machine.Heal(other.uuid, "mig-destroy"))
	}
	return err
}

// awaitWithheld waits until exactly these GPUs of the cluster have the taint of a hang.
func (s *soak) awaitWithheld(ctx context.Context, want sets.Set[string]) error {
	return cluster.Eventually(ctx, fmt.Sprint("a hang withholds ", sets.List(want)), func(ctx context.Context) (bool, error) {
		list, err := s.client.ResourceV1().ResourceSlices().List(ctx, metav1.ListOptions{})
		if err != nil {
			return false, err
		}

		withheld := sets.New[string]()
		for _, slice := range list.Items {
			for _, device := range slice.Spec.Devices {
				if slices.ContainsFunc(device.Taints, func(taint resourceapi.DeviceTaint) bool { return taint.Value == "NVMLNotAnswering" }) {
					withheld.Insert(gpumodel.GPUOf(device))
				}
			}
		}
		return withheld.Equal(want), fmt.Errorf("it withholds %v", sets.List(withheld))
	})
}
