package cluster

import (
	"strings"
	"testing"
)

func TestARelease(t *testing.T) {
	for given, want := range map[string]string{
		"": KubernetesVersion, "1.34.4": "v1.34.4", "v1.36.3": "v1.36.3", "1.38.0-rc.0": "v1.38.0-rc.0",
		"1.34": "", "latest": "", "v1.34.4/../..": "", "2.0.0": "",
	} {
		got, err := checkRelease(given)
		if got != want || (err == nil) != (want != "") {
			t.Errorf("checkRelease(%q): %q, %v; want %q", given, got, err, want)
		}
	}
}

func TestAReleaseIsBuiltWithItsOwnLibraries(t *testing.T) {
	const own = `// This is a generated file.

module k8s.io/kubernetes

go 1.24.0

godebug default=go1.24

require (
	github.com/spf13/cobra v1.9.1
	k8s.io/api v0.0.0
)

replace (
	k8s.io/api => ./staging/src/k8s.io/api
	k8s.io/kubectl => ./staging/src/k8s.io/kubectl
)
`
	const want = `// This is a generated file.

module apportion.dev/apportion/e2e/kube

go 1.24.0

godebug default=go1.24

require (
	github.com/spf13/cobra v1.9.1
	k8s.io/api v0.0.0
)

replace (
	k8s.io/api => k8s.io/api v0.34.4
	k8s.io/kubectl => k8s.io/kubectl v0.34.4
)

require k8s.io/kubernetes v1.34.4
`
	if got := string(withRelease(own, "v1.34.4")); got != want {
		t.Errorf("go.mod is\n%s\nwant\n%s", got, want)
	}
	if flags := strings.Join(versionFlags("v1.34.4"), " "); !strings.Contains(flags, "gitVersion=v1.34.4 ") || !strings.HasSuffix(flags, "gitMinor=34") {
		t.Errorf("flags are %s", flags)
	}
}

func TestOnlyNewerReleasesAreBuiltWithoutC(t *testing.T) {
	for release, want := range map[string]bool{"v1.34.4": false, "v1.37.3": false, "v1.38.0-rc.0": true, "v1.39.1": true} {
		if env := strings.Join(buildEnvironment(release), " "); strings.Contains(env, "CGO_ENABLED=0") != want {
			t.Errorf("%s is built with %q", release, env)
		}
	}
}
