package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/version"

	"apportion.dev/apportion/build/image"
	"apportion.dev/apportion/e2e/chart"
)

// The names under which the driver is installed.
const (
	DriverRelease   = "apportion"
	DriverNamespace = "apportion-system"
	defaultDriver   = "gpu.apportion.dev"
)

// InstallDriver builds the driver's image from the repository, loads it into all
// nodes, and applies the chart with values over those of a cluster of fake GPUs. It
// returns when all its pods are ready and the devices of each node are published. A
// driver that is installed already is updated.
func (c *Cluster) InstallDriver(ctx context.Context, values map[string]any) error {
	tar, err := c.builder().ownDriver(ctx)
	if err != nil {
		return err
	}
	return c.InstallDriverFrom(ctx, c.state.SourceDir, tar, values)
}

// InstallDriverFrom is InstallDriver for the chart of another copy of the repository, such as
// one with fault points, and the image that [Cluster.BuildDriver] has made of it.
func (c *Cluster) InstallDriverFrom(ctx context.Context, source, tar string, values map[string]any) error {
	digest, err := imageDigest(tar)
	if err != nil {
		return err
	}
	c.say("loading the driver's image into %d nodes", len(c.nodes))
	if err := c.LoadImage(ctx, tar); err != nil {
		return err
	}
	merged := loader.MergeMaps(c.driverValues(digest), values)
	// The chart is rendered without a cluster, so it gets the answer that Helm's look at a new one gives.
	c.hasOtherSource = c.hasOtherSource || source != c.state.SourceDir
	if !c.hasOtherSource && version.MustParse(c.state.Kubernetes).AtLeast(version.MajorMinor(1, 36)) {
		merged = loader.MergeMaps(map[string]any{"pluginReadsAllPods": "never"}, merged)
	}
	manifests, err := driverManifests(source, c.state.Kubernetes, merged)
	if err != nil {
		return err
	}
	c.say("applying the chart")
	if err := c.applyCRDs(ctx, source); err != nil {
		return fmt.Errorf("apply the driver's CRDs: %w", err)
	}
	if err := c.Apply(ctx, manifests); err != nil {
		return fmt.Errorf("apply the driver's chart: %w", err)
	}
	driver, ok := merged["driverName"].(string)
	if !ok || driver == "" {
		driver = defaultDriver
	}
	return c.waitDriver(ctx, driver)
}

// applyCRDs returns when the chart's kinds are served: with the operator the chart has a GPUFleet.
func (c *Cluster) applyCRDs(ctx context.Context, source string) error {
	crds, err := chart.CRDs(chartDir(source))
	if err != nil || len(crds) == 0 {
		return err
	}
	if err := c.Apply(ctx, crds); err != nil {
		return err
	}
	_, err = c.RunKubectl(ctx, crds, "wait", "--for=condition=Established", "--timeout=1m", "-f", "-")
	return err
}

// Helm has the program helm "install" or "uninstall" the chart. It takes over what
// [Cluster.InstallDriver] has applied, with the image that it has loaded.
func (c *Cluster) Helm(ctx context.Context, program, verb string, flags ...string) error {
	values, err := json.Marshal(loader.MergeMaps(loadedImage(), c.driverValues("")))
	if err != nil {
		return err
	}
	if verb == "install" {
		flags = append(flags, chartDir(c.state.SourceDir), "--values=-", "--take-ownership", "--force-conflicts")
	}
	cmd := exec.CommandContext(ctx, program, append([]string{verb, DriverRelease, "--namespace", DriverNamespace, "--kubeconfig", c.Kubeconfig()}, flags...)...)
	cmd.Stdin, cmd.Env = bytes.NewReader(values), append(os.Environ(), "NO_PROXY=*", "no_proxy=*")
	_, err = output(cmd)
	return err
}

// loadedImage are the chart's values for the image that was loaded into the nodes.
func loadedImage() map[string]any {
	repository, tag, _ := strings.Cut(image.DriverName, ":")
	return map[string]any{"image": map[string]any{"repository": repository, "tag": tag, "pullPolicy": "Never"}}
}

func chartDir(source string) string { return filepath.Join(source, "deployments", "helm", "apportion") }

// driverManifests renders the chart of the repository at source, with the image of
// [image.BuildFakeDriver] as it was loaded into the nodes, and the driver's namespace.
func driverManifests(source, kubernetes string, values map[string]any) ([]byte, error) {
	manifests, err := chart.Render(chartDir(source),
		chart.Release{Name: DriverRelease, Namespace: DriverNamespace, KubeVersion: kubernetes}, loader.MergeMaps(loadedImage(), values))
	namespace := fmt.Sprintf("apiVersion: v1\nkind: Namespace\nmetadata:\n  name: %s\n", DriverNamespace)
	return append([]byte(namespace), manifests...), err
}

// driverValues are the chart's values for this cluster. The digest in the pods'
// annotations replaces the pods when only the content of the image has changed.
func (c *Cluster) driverValues(digest string) map[string]any {
	var gpus []string
	for _, node := range c.nodes {
		if node.FakeGPUs != "" {
			gpus = append(gpus, node.Name+"="+node.FakeGPUs)
		}
	}
	annotations := map[string]any{"apportion.dev/image-digest": digest}
	values := map[string]any{
		// An installation need not wait. Tests of updates set the chart's default.
		"minReadySeconds": 0,
		"claimNamespaces": "all",
		"fake":            map[string]any{"enabled": true, "gpus": strings.Join(gpus, ";")},
		"podAnnotations":  annotations,
		"webhook":         map[string]any{"podAnnotations": annotations},
		"exporter":        map[string]any{"podAnnotations": annotations},
	}
	if c.state.Kind {
		// The chart's pods tolerate every taint, and kind's control plane is a Node too. It has
		// neither GPUs nor the image.
		values["nodeSelector"] = map[string]any{workerLabel: "true"}
	}
	return values
}

// waitDriver waits until the driver's pods are ready and each node's devices are
// published.
func (c *Cluster) waitDriver(ctx context.Context, driver string) error {
	client, err := c.client()
	if err != nil {
		return err
	}
	c.say("waiting for the driver on all nodes")
	started := time.Now()
	// The IMEX daemons have no rolling update, whose status kubectl could wait for.
	_, err = c.RunKubectl(ctx, nil, "rollout", "status", "--namespace", DriverNamespace, "--timeout=2m", "--selector=app.kubernetes.io/component!=imex", "daemonset,deployment")
	if err == nil {
		err = c.waitReady(ctx, time.Minute, func(ctx context.Context) error {
			slices, err := client.ResourceV1().ResourceSlices().List(ctx, metav1.ListOptions{
				FieldSelector: resourceapi.ResourceSliceSelectorDriver + "=" + driver,
			})
			if err != nil {
				return err
			}
			return c.published(slices.Items)
		}, c.process(apiServer))
	}
	if err != nil {
		return fmt.Errorf("the driver %s does not get ready: %w\n%s", driver, err, c.driverTrouble(context.WithoutCancel(ctx)))
	}
	c.say("the driver runs on all nodes after %s", since(started))
	return nil
}

// published fails unless each node has all slices of its pool.
func (c *Cluster) published(slices []resourceapi.ResourceSlice) error {
	for _, node := range c.nodes {
		var generation, want, have int64
		for _, slice := range slices {
			if slice.Spec.NodeName == nil || *slice.Spec.NodeName != node.Name {
				continue
			}
			pool := slice.Spec.Pool
			switch {
			case pool.Generation > generation || have == 0:
				generation, want, have = pool.Generation, pool.ResourceSliceCount, 1
			case pool.Generation == generation:
				have++
			}
		}
		if have == 0 || have != want {
			return fmt.Errorf("node %s has published %d of %d ResourceSlices", node.Name, have, want)
		}
	}
	return nil
}

// driverTrouble collects hints at why the driver's pods are not ready.
func (c *Cluster) driverTrouble(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	var text strings.Builder
	for _, arguments := range [][]string{
		{"get", "pods", "-o", "wide"},
		{"get", "events", "--field-selector", "type=Warning"},
		{"logs", "--selector=app.kubernetes.io/instance=" + DriverRelease, "--all-containers", "--prefix", "--tail=10"},
	} {
		output, err := c.RunKubectl(ctx, nil, append([]string{"--namespace", DriverNamespace}, arguments...)...)
		text.Write(output)
		if err != nil {
			fmt.Fprintln(&text, err)
		}
	}
	return strings.TrimSpace(text.String())
}

// imageDigest identifies the content of an image in a tar.
func imageDigest(path string) (string, error) {
	built, err := tarball.ImageFromPath(path, nil)
	if err != nil {
		return "", err
	}
	config, err := built.ConfigName()
	return config.Hex, err
}
