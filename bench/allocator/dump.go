package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"sigs.k8s.io/yaml"
)

// Targets for a dump: its memory, and what ten times its size may cost.
const (
	dumpMebibytes = 1024
	dumpGrowth    = 15
)

// dump measures "apportion simulate" on what "kubectl get nodes,pods -A" prints for a large cluster.
func dump(ctx context.Context, o options, out, progress io.Writer) (missed []string, err error) {
	if !o.run.MatchString("dump") {
		return nil, nil
	}
	dir, err := os.MkdirTemp("", "bench-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	program, err := buildProgram(ctx, dir, progress)
	if err != nil {
		return nil, err
	}
	megabytes := 100
	if o.short {
		megabytes = 10
	}
	t := newTable("dump", fmt.Sprintf("%d MB", megabytes/10), fmt.Sprintf("%d MB", megabytes), "ratio", "memory")
	for _, form := range []dumpForm{yamlDump, jsonDump} {
		fmt.Fprintln(progress, "dump:", form.name)
		small, errSmall := form.measure(ctx, program, dir, megabytes/10)
		large, errLarge := form.measure(ctx, program, dir, megabytes)
		if err := errors.Join(errSmall, errLarge); err != nil {
			return nil, fmt.Errorf("%s: %w", form.name, err)
		}
		ratio := float64(large.processor) / float64(small.processor)
		t.add(form.name, duration(small.processor), duration(large.processor), digits(ratio)+"x", fmt.Sprintf("%d MiB", large.mebibytes))
		if ratio > dumpGrowth || large.mebibytes >= dumpMebibytes {
			missed = append(missed, fmt.Sprintf("%s: %.1f times the CPU of a tenth, and %d MiB", form.name, ratio, large.mebibytes))
		}
	}
	return missed, t.write(out, fmt.Sprintf("CPU time of the program for a List of nodes and pods, 10 of them pending; targets: at most %dx, under %d MiB.", dumpGrowth, dumpMebibytes))
}

// dumpForm is how kubectl prints a List.
type dumpForm struct {
	name, head, between, tail string
	item                      func(object []byte) ([]byte, error)
}

var yamlDump = dumpForm{
	name: "a List in YAML", head: "apiVersion: v1\nitems:\n", tail: "kind: List\nmetadata:\n  resourceVersion: \"\"\n",
	item: func(object []byte) ([]byte, error) { return yaml.JSONToYAML(fmt.Appendf(nil, "[%s]", object)) },
}

var jsonDump = dumpForm{
	name: "a List in JSON", head: "{\n    \"apiVersion\": \"v1\",\n    \"items\": [\n", between: ",\n", tail: "\n    ],\n    \"kind\": \"List\"\n}\n",
	item: func(object []byte) ([]byte, error) {
		const indent = "        "
		text := bytes.NewBufferString(indent)
		err := json.Indent(text, object, indent, "    ")
		return text.Bytes(), err
	},
}

// The objects of a dump. NUMBER and NODE are filled in.
const (
	dumpedNode = `{"apiVersion": "v1", "kind": "Node", "metadata": {"name": "node-NODE", "labels": {"kubernetes.io/hostname": "node-NODE"}},
		"status": {"allocatable": {"cpu": "64", "memory": "256Gi", "pods": "110"}}}`
	dumpedPending = `{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "train-NUMBER", "namespace": "a"},
		"spec": {"containers": [{"name": "main", "image": "example.com/train:1", "resources": {"limits": {"nvidia.com/gpu": "1"}}}]}}`
	dumpedPod = `{"apiVersion": "v1", "kind": "Pod",
		"metadata": {"name": "web-NUMBER", "namespace": "team-NODE", "uid": "uid-NUMBER", "creationTimestamp": "2026-01-02T03:04:05Z", "labels": {"app": "web", "tier": "front"}},
		"spec": {"nodeName": "node-NODE", "tolerations": [{"key": "node.kubernetes.io/not-ready", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 300}],
			"containers": [{"name": "main", "image": "example.com/web:1", "env": [{"name": "A", "value": "b"}], "ports": [{"containerPort": 8080, "protocol": "TCP"}],
				"resources": {"requests": {"cpu": "500m", "memory": "1Gi"}, "limits": {"memory": "1Gi"}}}]},
		"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": "2026-01-02T03:04:05Z"}]}}`
)

// write never holds the whole dump: a child's peak memory starts from that of its parent.
func (f dumpForm) write(to io.Writer, size int) error {
	const pending, podsPerNode = 10, 100
	var texts [3]string
	for i, object := range []string{dumpedNode, dumpedPending, dumpedPod} {
		text, err := f.item([]byte(object))
		if err != nil {
			return err
		}
		texts[i] = string(text)
	}
	w := bufio.NewWriter(to)
	fmt.Fprint(w, f.head)
	for i, written := 0, 0; written < size; i++ {
		text := f.between + texts[2]
		switch {
		case i == 0:
			text = texts[0]
		case i%podsPerNode == 0:
			text = f.between + texts[0]
		case i <= pending:
			text = f.between + texts[1]
		}
		text = strings.ReplaceAll(strings.ReplaceAll(text, "NUMBER", strconv.Itoa(i)), "NODE", strconv.Itoa(i/podsPerNode))
		fmt.Fprint(w, text)
		written += len(text)
	}
	fmt.Fprint(w, f.tail)
	return w.Flush()
}

func (f dumpForm) measure(ctx context.Context, program, dir string, megabytes int) (usage, error) {
	file, err := os.Create(filepath.Join(dir, "dump"))
	if err != nil {
		return usage{}, err
	}
	if err := errors.Join(f.write(file, megabytes*1_000_000), file.Close()); err != nil {
		return usage{}, err
	}
	cmd := exec.CommandContext(ctx, program, "simulate", "-f", file.Name(), "--instance-types", "g6.12xlarge")
	cmd.Env = append(os.Environ(), "GOGC=") // The default, whatever the compiler was given.
	output, err := cmd.CombinedOutput()
	if err != nil || !bytes.Contains(output, []byte("\n10 pods: 0 on nodes that exist, 10 on 3 new nodes")) {
		return usage{}, errors.Join(err, fmt.Errorf("not the expected plan: %.500s", output))
	}
	state := cmd.ProcessState
	return usage{state.UserTime() + state.SystemTime(), state.SysUsage().(*syscall.Rusage).Maxrss >> 10}, nil
}
