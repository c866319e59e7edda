package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/gpumodel"
	"apportion.dev/apportion/e2e/workload"
	"apportion.dev/apportion/pkg/gpu/products"
)

// look compares what there is now with the model.
func (s *soak) look(ctx context.Context) (differences []string, err error) {
	l := &look{gpus: map[string]gpuFacts{}, published: s.published, running: sets.New[types.UID](), found: sets.New[string]()}
	if s.hurt != nil && s.fault.kind == gpuLost {
		l.lost = s.hurt.uuid
	}
	pods, err := s.client.CoreV1().Pods(s.namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	for i := range pods.Items {
		if workload.Runs(&pods.Items[i]) {
			l.running.Insert(pods.Items[i].UID)
		}
	}
	for _, node := range s.cluster.Nodes() {
		if err := errors.Join(l.addMachine(node), l.addFiles(node), s.addOwners(ctx, l, node)); err != nil {
			return nil, fmt.Errorf("%s: %w", node.Name, err)
		}
	}
	// Claims and devices are read last, so that what began meanwhile is known.
	claims, err := s.client.ResourceV1().ResourceClaims(metav1.NamespaceAll).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	slices, err := s.client.ResourceV1().ResourceSlices().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	l.claims = claims.Items
	l.published.Add(slices.Items) // A lost GPU may not be published any more.
	return l.differences(), nil
}

// podUID is in the path of a container's cgroup.
var podUID = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)

// addMachine adds MIG instances and memory limits.
func (l *look) addMachine(node *cluster.Node) error {
	_, summary, err := workload.Machine(node)
	if err != nil {
		return err
	}
	for _, g := range summary.GPUs {
		product, err := products.Lookup(g.Product)
		if err != nil {
			return err
		}
		l.gpus[g.UUID] = gpuFacts{memory: int64(g.MemoryTotalBytes), kept: int64(product.Memory.ReservedMiB << 20), deviceNode: fmt.Sprintf("/dev/nvidia%d", g.Minor)}
		for _, m := range g.MIG {
			l.found.Insert(gpumodel.Place(node.Name, g.UUID, m.Profile, m.Start))
			if g.UUID == l.lost {
				l.untilReset = append(l.untilReset, gpumodel.Place(node.Name, g.UUID, m.Profile, m.Start))
			}
		}
		for _, limit := range g.MemoryLimits {
			l.found.Insert(limited(types.UID(podUID.FindString(limit.Cgroup)), g.UUID, int64(limit.HardBytes)))
		}
	}
	return nil
}

// gpuNode is the device node of a GPU in a CDI spec.
var gpuNode = regexp.MustCompile(`"(/dev/nvidia\d+)"`)

// addFiles adds the driver's records and the CDI specs, which are named by claim.
func (l *look) addFiles(node *cluster.Node) error {
	return errors.Join(eachFile(node, cluster.ClaimsDir, "", func(claim types.UID, data []byte) error {
		var record struct{ Devices []struct{ Device string } }
		err := json.Unmarshal(data, &record)
		for _, d := range record.Devices {
			l.found.Insert(recorded(node.Name, claim, d.Device))
		}
		return err
	}), eachFile(node, cluster.CDIDir, workload.Driver+"-claim_", func(claim types.UID, data []byte) error {
		deviceNodes := sets.New[string]()
		for _, match := range gpuNode.FindAllSubmatch(data, -1) {
			deviceNodes.Insert(string(match[1]))
		}
		l.found.Insert(specified(node.Name, claim, deviceNodes))
		return nil
	}))
}

// eachFile reads the files of a folder whose names are the prefix, a claim's UID, and
// ".json", perhaps with a state before that.
func eachFile(node *cluster.Node, folder, prefix string, add func(claim types.UID, data []byte) error) error {
	files, err := filepath.Glob(filepath.Join(node.BackingPath(folder), prefix+"*.json"))
	if err != nil {
		return err
	}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err == nil {
			uid, _, _ := strings.Cut(strings.TrimPrefix(filepath.Base(file), prefix), ".")
			err = add(types.UID(uid), data)
		}
		if err != nil {
			return fmt.Errorf("read %s: %w", file, err)
		}
	}
	return nil
}

// addOwners adds what "apportion owners" says on the node.
func (s *soak) addOwners(ctx context.Context, l *look, node *cluster.Node) error {
	pod, err := node.PluginPod(ctx, s.client)
	if err != nil {
		return err
	}
	output, err := s.cluster.RunKubectl(ctx, nil, "--namespace", pod.Namespace, "exec", pod.Name, "--container", "plugin", "--",
		"/usr/bin/apportion", "owners", "--socket", cluster.PluginDir+"/ownership/ownership.sock", "--output", "json")
	if err != nil {
		return err
	}
	var said struct {
		Problem string
		Owners  []struct {
			Device    struct{ Name string }
			Claim     struct{ UID types.UID }
			Consumers []struct {
				UID   types.UID
				State string
			}
		}
	}
	if err := json.Unmarshal(output, &said); err != nil {
		return fmt.Errorf("apportion owners: %w", err)
	}
	if said.Problem != "" {
		return fmt.Errorf("apportion owners has a problem: %s", said.Problem)
	}
	for _, owner := range said.Owners {
		l.found.Insert(owned(node.Name, owner.Device.Name, owner.Claim.UID))
		for _, c := range owner.Consumers {
			if c.State != "Gone" {
				l.found.Insert(used(node.Name, owner.Device.Name, owner.Claim.UID, c.UID))
			}
		}
	}
	return nil
}
