package why_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/cel"
	"k8s.io/dynamic-resource-allocation/deviceattribute"
	"k8s.io/dynamic-resource-allocation/structured"

	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/simulate/typefile"
)

const (
	byRoot = resourceapi.FullyQualifiedName(deviceattribute.StandardDeviceAttributePCIeRoot)
	byNUMA = resourceapi.FullyQualifiedName(deviceattribute.StandardDeviceAttributeNUMANode)
)

// layout is a machine of four H100, with the PCIe root of each GPU and card. The first half of both are on
// NUMA node 0.
type layout struct{ gpus, cards []string }

// layouts are of the three kinds that the manual names.
var layouts = map[string]layout{
	"cards under the GPUs' roots": {[]string{"10", "10", "90", "90"}, []string{"10", "10", "90", "90"}},
	"cards under other roots":     {[]string{"08", "09", "18", "19"}, []string{"00", "02", "10", "12"}},
	"cards without a root":        {[]string{"08", "09", "18", "19"}, []string{"", "", "", ""}},
}

func (c *cluster) machine(l layout) {
	c.node("a", plantest.H100, "free free free free").Labels[corev1.LabelInstanceTypeStable] = "a3-highgpu-4g"
	c.nics("a", len(l.cards))
	var gpus []string
	for _, slice := range c.Slices {
		for i := range slice.Spec.Devices {
			d := &slice.Spec.Devices[i]
			position, roots := i, l.cards
			if slice.Spec.Driver == driver {
				if !slices.Contains(gpus, deviceset.GPUOf(d.Name)) {
					gpus = append(gpus, deviceset.GPUOf(d.Name))
				}
				position, roots = slices.Index(gpus, deviceset.GPUOf(d.Name)), l.gpus
			} else {
				d.Attributes = map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{"dra.net/mac": {StringValue: new("02:00:00:00:00:01")}}
			}
			d.Attributes[resourceapi.QualifiedName(byNUMA)] = resourceapi.DeviceAttribute{IntValue: new(int64(position / 2))}
			if roots[position] != "" {
				d.Attributes[resourceapi.QualifiedName(byRoot)] = resourceapi.DeviceAttribute{StringValue: new("pci0000:" + roots[position])}
			}
		}
	}
}

// pairs asks for so many of a request, each with a card that matches.
func (c *cluster) pairs(count int, request resourceapi.DeviceRequest, attribute resourceapi.FullyQualifiedName) {
	var requests []resourceapi.DeviceRequest
	for i := range count {
		requests = append(requests, request, devices("nic", 1))
		c.claim.Spec.Devices.Constraints = append(c.claim.Spec.Devices.Constraints, resourceapi.DeviceConstraint{
			MatchAttribute: &attribute, Requests: []string{fmt.Sprint("request-", 2*i), fmt.Sprint("request-", 2*i+1)},
		})
	}
	c.asks(requests...)
}

// learn gives the cluster the instance type of its node, as that node shows it.
func (c *cluster) learn() {
	text, err := typefile.FromNode(c.Nodes[0], c.Slices, driver)
	if err != nil || bytes.Contains(text, []byte("mac")) {
		c.t.Fatalf("error %v:\n%s", err, text)
	}
	file := filepath.Join(c.t.TempDir(), "types.yaml")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		c.t.Fatal(err)
	}
	c.types(file)
}

type classList []*resourceapi.DeviceClass

func (l classList) List() ([]*resourceapi.DeviceClass, error) { return l, nil }
func (l classList) Get(name string) (*resourceapi.DeviceClass, error) {
	return l[slices.IndexFunc(l, func(c *resourceapi.DeviceClass) bool { return c.Name == name })], nil
}

func TestANewNodeAlignsDevicesAsTheNodeDoesThatItWasLearnedFrom(t *testing.T) {
	features := structured.Features{ConsumableCapacity: true, PartitionableDevices: true}
	selectors := cel.NewCache(10, cel.Features{EnableConsumableCapacity: true})
	for name, l := range layouts {
		for _, attribute := range []resourceapi.FullyQualifiedName{byRoot, byNUMA} {
			fits := attribute == byNUMA || slices.Equal(l.gpus, l.cards)
			for what, ask := range map[string]func(*cluster){
				"a pair":      func(c *cluster) { c.pairs(1, whole(1), attribute) },
				"four pairs":  func(c *cluster) { c.pairs(4, whole(1), attribute) },
				"a share":     func(c *cluster) { c.pairs(1, share("10Gi"), attribute) },
				"a partition": func(c *cluster) { c.pairs(1, partitions(1, "1g.10gb"), attribute) },
			} {
				c := newCluster(t)
				c.machine(l)
				c.learn()
				ask(c)
				scheduler, err := structured.NewAllocator(t.Context(), features, structured.AllocatedState{}, classList(c.Classes), c.Slices, selectors)
				if err != nil {
					t.Fatal(err)
				}
				results, err := scheduler.Allocate(t.Context(), c.Nodes[0], []*resourceapi.ResourceClaim{c.claim})
				if err != nil || (results != nil) != fits {
					t.Fatalf("%s, %s by %s: kube-scheduler gives %v, error %v", name, what, attribute, results, err)
				}
				var want []string
				for _, result := range results {
					for _, d := range result.Devices.Results {
						want = append(want, d.Device)
					}
				}
				all, err := simulate.Explain(t.Context(), &c.Input, simulate.Options{}, c.urgent)
				if err != nil {
					t.Fatal(err)
				}
				for _, candidate := range slices.Concat(all[0].Nodes, all[0].InstanceTypes) {
					var got []string
					for _, claim := range candidate.Claims {
						for _, d := range claim.Devices {
							got = append(got, d.Device)
						}
					}
					if !slices.Equal(got, want) {
						t.Errorf("%s, %s by %s, on %s: %v, want %v: %s", name, what, attribute, candidate.Name, got, want, candidate.Reason)
					}
				}
			}
		}
	}
}

func TestWhyDevicesDoNotAlign(t *testing.T) {
	const instead = " It would fit with `matchAttribute: resource.kubernetes.io/numaNode`."
	for want, change := range map[string]func(*cluster){
		"a has the devices that it asks for, but none with the same pcieRoot." + instead: func(c *cluster) { c.machine(layouts["cards under other roots"]) },
		"a has devices of class nic without the attribute pcieRoot, which its constraint compares." + instead: func(c *cluster) {
			c.machine(layouts["cards without a root"])
		},
		"a has the devices that it asks for, but too few with the same pcieRoot are free.": func(c *cluster) {
			c.machine(layout{[]string{"10", "20", "30", "40"}, []string{"10"}})
			c.taint("a", 0, "example.com/busy", "")
		},
		"Instance type a3-highgpu-4g has GPUs whose pcieRoot is not known. `apportion templates --from-node` learns it from a node of the type.": func(c *cluster) {
			c.machine(layouts["cards under the GPUs' roots"])
			c.learn()
			cards := c.InstanceTypes[0].Templates[1:]
			c.types("a3-highgpu-4g")
			c.InstanceTypes[0].Templates, c.Nodes, c.Slices = slices.Concat(c.InstanceTypes[0].Templates, cards), nil, nil
		},
	} {
		c := newCluster(t)
		change(c)
		c.pairs(1, whole(1), byRoot)
		if got := textsOf(c.diagnose().Text().Obstacles); !slices.Equal(got, []string{want}) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestALayoutIsLearnedOnlyFromACompleteNode(t *testing.T) {
	for want, change := range map[string]func(*cluster){
		"no GPUs there":                func(c *cluster) { c.Slices = c.Slices[len(c.Slices)-1:] },
		"of its":                       func(c *cluster) { c.Slices = c.Slices[1:] },
		"and type a3-highgpu-8g has 8": func(c *cluster) { c.Nodes[0].Labels[corev1.LabelInstanceTypeStable] = "a3-highgpu-8g" },
		"add one that names its type":  func(c *cluster) { c.Nodes[0].Labels = nil },
	} {
		c := newCluster(t)
		c.machine(layouts["cards under other roots"])
		change(c)
		if _, err := typefile.FromNode(c.Nodes[0], c.Slices, driver); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}
