package room_test

import (
	"context"
	"fmt"
	"log"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/room"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// Two nodes have two GPUs each, and one pod each. A pod that needs two GPUs fits on neither.
func Example() {
	gpus := func(count int64) corev1.ResourceList {
		return corev1.ResourceList{"nvidia.com/gpu": *resource.NewQuantity(count, resource.DecimalSI)}
	}
	in := &simulate.Input{}
	for _, name := range []string{"node-a", "node-b"} {
		node := &corev1.Node{Name: name, Status: corev1.NodeStatus{Allocatable: gpus(2)}}
		node.Status.Allocatable[corev1.ResourcePods] = resource.MustParse("110")
		in.Nodes = append(in.Nodes, node)
	}
	pod := func(name, node string, priority int32, count int64) *corev1.Pod {
		return &corev1.Pod{
			Name: name, UID: types.UID(name), OwnerReferences: []metav1.OwnerReference{{Kind: "ReplicaSet", Controller: new(true)}},
			Spec: corev1.PodSpec{NodeName: node, Priority: &priority, Containers: []corev1.Container{{Resources: corev1.ResourceRequirements{Requests: gpus(count)}}}},
		}
	}
	in.Pods = []*corev1.Pod{pod("serve", "node-a", 10, 1), pod("notebook", "node-b", 0, 1)}

	ctx := context.Background()
	search, err := room.New(ctx, in, room.Options{})
	if err != nil {
		log.Fatal(err)
	}
	answer, err := search.Find(ctx, pod("train", "", 1000, 2))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("evict", answer.Evict.Pods[0].Name, "from", answer.Evict.Node)
	fmt.Println("or move", answer.Move.Pods[0].Name, "to", answer.Move.Pods[0].To.Node)
	// Output:
	// evict notebook from node-b
	// or move notebook to node-a
}
