// Package growth makes manifests for any number of pods, to measure how the cost of a plan grows.
package growth

import (
	"fmt"
	"maps"
)

// Object is a manifest.
type Object = map[string]any

// Workload returns manifests that stand for a number of pods, which is a multiple of 100.
type Workload func(pods int) []Object

// The labels by which pods spread, attract and repel.
const (
	Zone = "topology.kubernetes.io/zone"
	Host = "kubernetes.io/hostname"
)

const driver = "gpu.apportion.dev"

var zones = []string{"a", "b", "c"}

// Types is a file of three instance types in three zones.
func Types(priced bool) Object {
	var all []Object
	for _, t := range []struct {
		name, cpu string
		price     float64
	}{{"g6.4xlarge", "15", 1.3}, {"g6.12xlarge", "47", 4.6}, {"p5.48xlarge", "190", 55}} {
		entry := Object{"name": t.name, "zones": zones, "allocatable": Object{"cpu": t.cpu, "memory": "180Gi", "pods": "110"}}
		if priced {
			entry["price"] = t.price
		}
		all = append(all, entry)
	}
	return Object{"instanceTypes": all}
}

// Change returns fields of a pod's spec for a Deployment, which has a number and a name.
type Change func(number int, name string) Object

// Spread spreads a Deployment's pods evenly.
func Spread(key string) Change {
	return func(_ int, name string) Object {
		return Object{"topologySpreadConstraints": []Object{{
			"maxSkew": 1, "topologyKey": key, "whenUnsatisfiable": "DoNotSchedule", "labelSelector": selector(name),
		}}}
	}
}

// Apart keeps a Deployment's pods in different domains.
func Apart(key string) Change { return affinity("podAntiAffinity", key) }

// Together keeps them in one.
func Together(key string) Change { return affinity("podAffinity", key) }

func affinity(field, key string) Change {
	return func(_ int, name string) Object {
		return Object{"affinity": Object{field: Object{
			"requiredDuringSchedulingIgnoredDuringExecution": []Object{{"topologyKey": key, "labelSelector": selector(name)}},
		}}}
	}
}

func selector(name string) Object { return Object{"matchLabels": Object{"app": name}} }

// OwnLabel gives each Deployment nodes of its own.
func OwnLabel(_ int, name string) Object {
	return Object{"nodeSelector": Object{"example.com/team": name}}
}

// OwnRequests gives each Deployment other requests for CPU and memory.
func OwnRequests(number int, _ string) Object {
	return requests(fmt.Sprintf("%dm", 500+number*7919%11_000), fmt.Sprintf("%dMi", 1024+number*104_729%40_009))
}

// TooLarge gives each Deployment another request that no node meets.
func TooLarge(number int, _ string) Object { return requests(fmt.Sprint(10_000+number), "1Gi") }

func requests(cpu, memory string) Object {
	return Object{"containers": []Object{{"name": "main", "resources": Object{"requests": Object{"cpu": cpu, "memory": memory}}}}}
}

// Share asks for a part of a GPU in place of a whole one.
func Share(int, string) Object { return claim("share") }

func claim(template string) Object {
	return Object{"resourceClaims": []Object{{"name": "gpu", "resourceClaimTemplateName": template}}}
}

// One is a single Deployment whose pods ask for one GPU each, and then have some changes.
func One(changes ...Change) Workload {
	return func(pods int) []Object { return Many(pods, changes...)(pods) }
}

// Many is the same in Deployments of some replicas each.
func Many(replicas int, changes ...Change) Workload {
	return func(pods int) []Object {
		all := []Object{template("whole", ""), template("share", "5Gi")}
		for i := range pods / replicas {
			all = append(all, deployment("w", i, replicas, changes...))
		}
		return all
	}
}

// OwnShares is Deployments of some replicas, each with a share of another size.
func OwnShares(replicas int) Workload {
	return func(pods int) (all []Object) {
		own := func(_ int, name string) Object { return claim(name) }
		for i := range pods / replicas {
			all = append(all, template(fmt.Sprint("w-", i), fmt.Sprintf("%dMi", 1024+i*7919%20_011)), deployment("w", i, replicas, own))
		}
		return all
	}
}

// HalfNowhere is a Deployment that fits, and as many pods in Deployments of ten that do not.
func HalfNowhere(pods int) []Object {
	all := One()(pods / 2)
	for i := range pods / 20 {
		all = append(all, deployment("large", i, 10, TooLarge))
	}
	return all
}

// OnNodes adds an empty node of eight GPUs for every ten pods.
func OnNodes(workload Workload) Workload {
	return func(pods int) []Object {
		all := workload(pods)
		for i := range pods / 10 {
			all = append(all, node(fmt.Sprint("node-", i), zones[i*len(zones)/(pods/10)])...)
		}
		return all
	}
}

func template(name, memory string) Object {
	exactly := Object{"deviceClassName": driver}
	if memory != "" {
		exactly["capacity"] = Object{"requests": Object{"memory": memory}}
	}
	return Object{
		"apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaimTemplate", "metadata": Object{"name": name},
		"spec": Object{"spec": Object{"devices": Object{"requests": []Object{{"name": "gpu", "exactly": exactly}}}}},
	}
}

func deployment(prefix string, number, replicas int, changes ...Change) Object {
	name, spec := fmt.Sprint(prefix, "-", number), requests("2", "4Gi")
	maps.Copy(spec, claim("whole"))
	for _, change := range changes {
		maps.Copy(spec, change(number, name))
	}
	return Object{
		"apiVersion": "apps/v1", "kind": "Deployment", "metadata": Object{"name": name},
		"spec": Object{"replicas": replicas, "selector": selector(name), "template": Object{"metadata": Object{"labels": Object{"app": name}}, "spec": spec}},
	}
}

func node(name, zone string) []Object {
	var devices []Object
	for i := range 8 {
		devices = append(devices, Object{
			"name":       fmt.Sprint("gpu-", i),
			"attributes": Object{"type": Object{"string": "gpu"}, "uuid": Object{"string": fmt.Sprint(name, "-", i)}},
			"capacity":   Object{"memory": Object{"value": "80Gi"}},
		})
	}
	return []Object{{
		"apiVersion": "v1", "kind": "Node", "metadata": Object{"name": name, "labels": Object{Host: name, Zone: zone}},
		"status": Object{"allocatable": Object{"cpu": "64", "memory": "256Gi", "pods": "110"}},
	}, {
		"apiVersion": "resource.k8s.io/v1", "kind": "ResourceSlice", "metadata": Object{"name": name},
		"spec": Object{"driver": driver, "nodeName": name, "pool": Object{"name": name, "generation": 1, "resourceSliceCount": 1}, "devices": devices},
	}}
}
