package gpurequest

import (
	"testing"

	resourceapi "k8s.io/api/resource/v1"
)

func TestFind(t *testing.T) {
	classes := parse[[]*resourceapi.DeviceClass](t, `
- metadata: {name: plain}
- metadata: {name: first, annotations: {apportion.dev/requests: "{}"}}
- metadata: {name: second, annotations: {apportion.dev/requests: "{}"}}
- metadata: {name: broken, annotations: {apportion.dev/requests: "{"}}`)

	for driver, want := range map[string]string{"": "first", "second": "second", "plain": "", "missing": "", "broken": ""} {
		in, err := Find(driver, classes)
		if (err != nil) != (driver == "broken") || (in == nil) != (want == "") || in != nil && in.Class.Name != want {
			t.Errorf("%q: got %v and %v, want %q", driver, in, err, want)
		}
	}
}

func TestTheLabelOfANamespaceMattersOnlyInLabeledMode(t *testing.T) {
	for mode, want := range map[Counts][3]bool{"": {}, "labeled": {false, false, true}, "all": {true, true, true}} {
		for i, label := range []string{"", "false", "true"} {
			if got := (Settings{Counts: mode}).CountsIn(map[string]string{"apportion.dev/translate-counts": label}); got != want[i] {
				t.Errorf("mode %q, label %q: got %t", mode, label, got)
			}
		}
	}
}

func TestCountsAreTranslatedOnlyWhereClaimsAreAllowed(t *testing.T) {
	for _, test := range []struct {
		choice, counts, allowed, translated string
		want                                bool
	}{
		{choice: "all", counts: "all", want: true},
		{choice: "labeled", counts: "all"},
		{choice: "labeled", counts: "all", allowed: "true", want: true},
		{choice: "labeled", counts: "labeled", allowed: "true"},
		{choice: "labeled", counts: "labeled", allowed: "false", translated: "true"},
		{choice: "labeled", counts: "labeled", allowed: "true", translated: "true", want: true},
	} {
		in := installed(t, `{"counts": "`+test.counts+`"}`)
		in.Class.Annotations["apportion.dev/claim-namespaces"] = test.choice
		if got := in.CountsIn(map[string]string{"apportion.dev/allow-claims": test.allowed, "apportion.dev/translate-counts": test.translated}); got != test.want {
			t.Errorf("%+v: got %t", test, got)
		}
	}
}

func TestResourcesOfOtherClassesAreNotTranslated(t *testing.T) {
	classes := parse[[]*resourceapi.DeviceClass](t, `
- {metadata: {name: theirs}, spec: {extendedResourceName: nvidia.com/mig-2g.20gb}}
- {metadata: {name: large}, spec: {extendedResourceName: apportion.dev/large, selectors: [{cel: {expression: 'device.driver == "gpu.apportion.dev"'}}]}}`)
	in, err := Find("", append(classes, installed(t, counts).Class))
	if err != nil {
		t.Fatal(err)
	}

	for _, name := range []string{"nvidia.com/mig-2g.20gb", "apportion.dev/large", "deviceclass.resource.kubernetes.io/large"} {
		if got := outline(translated(t, in, podOf(t, "", "", name+": 1"))); got != "+"+name {
			t.Errorf("%s: got %s", name, got)
		}
	}
}
