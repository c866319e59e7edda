package lifecycle

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const allowClaims = "apportion.dev/allow-claims"

// upgradeWith is the manual's upgrade, which applies a change.yaml over the release's saved values.
func (r *release) upgradeWith(t *testing.T, saved, change string, flags ...string) (string, error) {
	t.Helper()
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "values.yaml"), []byte(saved), 0o644))
	must(t, os.WriteFile(filepath.Join(dir, "change.yaml"), []byte(change), 0o644))

	return r.helm(t, "upgrade", append([]string{
		r.charts[current], "--reset-values", "--set-string=image.tag=" + current,
		"--values", filepath.Join(dir, "values.yaml"), "--values", filepath.Join(dir, "change.yaml"),
	}, flags...)...)
}

func (r *release) savedValues(t *testing.T) string {
	t.Helper()
	// The release's name must follow both words of this command.
	command := r.helmCommand(t, "values", "--output=yaml")
	command.Args = append([]string{command.Args[0], "get"}, command.Args[1:]...)

	values, err := command.Output()
	must(t, err)
	return string(values)
}

func (r *release) upgradeWithSavedValues(t *testing.T) {
	saved := r.savedValues(t)
	output, err := r.upgradeWith(t, saved, "")
	refusedForMPS(t, output, err)

	_, err = r.upgradeWith(t, saved, "", "--set="+interruptMPS)
	must(t, err)
	r.awaitPlugins(t, current)
}

// upgradeToLabeled replaces the plugins while the holders' namespace may not use claims, and then allows it.
func (r *release) upgradeToLabeled(t *testing.T) {
	const (
		change = "claimNamespaces: labeled"
		allow  = "label --overwrite namespace default " + allowClaims + "=true"
	)
	saved := r.savedValues(t)
	if output, err := r.upgradeWith(t, saved, change, "--set="+interruptMPS); err == nil || !strings.Contains(output, "kubectl "+allow) {
		t.Fatalf("want a refusal with the command that labels the namespace, got %v:\n%s", err, output)
	}

	r.kubectl(t, "label", "namespace", "default", allowClaims+"=false")
	_, err := r.upgradeWith(t, saved, change, "--set="+interruptMPS)
	must(t, err)
	r.awaitPlugins(t, current)
	r.awaitClaimsAllowed(t, false)
	r.holdersKeptRunning(t)

	r.kubectl(t, strings.Fields(allow)...)
	r.awaitClaimsAllowed(t, true)
}

// awaitClaimsAllowed waits for the API server, which learns of policies and labels with a delay.
func (r *release) awaitClaimsAllowed(t *testing.T, want bool) {
	t.Helper()
	const claim = `{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {name: probe},
		spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: gpu.apportion.dev}}]}}}`

	eventually(t, "the label decides about a new claim", func(ctx context.Context) (bool, error) {
		_, err := r.cluster.RunKubectl(ctx, []byte(claim), "create", "--dry-run=server", "--filename=-")
		if err == nil {
			return want, nil
		}
		return !want && strings.Contains(err.Error(), allowClaims+"=true"), err
	})
}
