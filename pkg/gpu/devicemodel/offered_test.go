package devicemodel

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

func TestADisplayAdapterIsOfferedOnlyIfThePolicyKeepsIt(t *testing.T) {
	compute := l4("GPU-11111111-1111-1111-1111-111111111111", "0000:01:00.0")
	display := l4("GPU-22222222-2222-2222-2222-222222222222", "0000:c1:00.0")
	display.ProductName = "NVIDIA DGX Display"

	for _, allocated := range []bool{false, true} {
		m := Build(node(compute, display), Policy{KeepDisplayAdapter: allocated})
		_, offered := m.GPU(display.UUID)
		_, billed := m.HeldDevice("gpu-22222222")
		if _, other := m.GPU(compute.UUID); offered != allocated || !billed || !other {
			t.Errorf("allocated: %t, offered: %t, billed: %t, the other GPU is offered: %t", allocated, offered, billed, other)
		}
	}
}

// A selector that fails on one device keeps its pod from all nodes. Only the type, and a partition's
// profile, come from no call that can fail.
func TestNoSelectorNeedsAnAttributeThatMayBeAbsent(t *testing.T) {
	required := regexp.MustCompile(`device\.(?:attributes|capacity)\["(?:gpu\.apportion\.dev|\{\{[^]]*)"\]\.(\w+)`)
	found := 0
	for _, pattern := range []string{"docs/*.md", "docs/*/*.md", "demo/*.yaml", "demo/*/*/*.yaml", "deployments/helm/apportion/templates/*"} {
		files, err := filepath.Glob("../../../" + pattern)
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, match := range required.FindAllStringSubmatch(string(text), -1) {
				found++
				if match[1] != AttributeType && match[1] != AttributeProfile {
					t.Errorf("%s: write %s with ? and orValue", file, match[0])
				}
			}
		}
	}
	if found == 0 {
		t.Error("no selector was found")
	}
}
