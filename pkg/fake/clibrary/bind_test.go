package clibrary

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"
)

// bind once dropped nvmlDeviceGetProcessUtilization for its shape, so busy shares had no utilization.
func TestEveryCallOfTheGoFakeIsBound(t *testing.T) {
	files, err := filepath.Glob("../fakegpu/*.go")
	if err != nil {
		t.Fatal(err)
	}
	method := regexp.MustCompile(`(?m)^func \(\w* ?\*?\w+\) ([A-Z]\w+)\(.*nvml\.Return\)? {`)
	implemented := map[string]bool{}
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range method.FindAllSubmatch(source, -1) {
			implemented[string(match[1])] = implemented[string(match[1])] || !strings.HasSuffix(file, "_test.go")
		}
	}

	bound := map[string]bool{}
	for _, f := range functions {
		if m := new(binding).method(f); m != nil && implemented[m.Name] {
			bound[m.Name] = bound[m.Name] || reflect.ValueOf(bind(f)).Pointer() != reflect.ValueOf(notSupported).Pointer()
		}
	}

	if len(bound) < 100 {
		t.Errorf("found only %d calls", len(bound))
	}
	for name, is := range bound {
		if !is {
			t.Errorf("the library does not serve %s: add it to byHand", name)
		}
	}
}
