package release

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// The media types by which Helm knows a chart in a registry.
const (
	chartConfigType  = "application/vnd.cncf.helm.config.v1+json"
	chartContentType = "application/vnd.cncf.helm.chart.content.v1.tar+gzip"
)

// Push builds the image, pushes it as one index, and then pushes the chart with that image as
// its default. It returns the commands that install it. Without a version it makes a new one;
// one that the registry has already is refused.
func Push(ctx context.Context, s Source, to Registry) (commands string, err error) {
	chart, err := loadChart(s.Root)
	if err != nil {
		return "", err
	}
	if s.Version == "" {
		if s.Version, err = developmentVersion(chart.Metadata.Version, time.Now()); err != nil {
			return "", err
		}
	}
	if err := s.check(ctx); err != nil {
		return "", err
	}
	packaged, err := packageChart(chart, to.imageName(), s.Version)
	if err != nil {
		return "", err
	}
	p := newPusher(to, s.Version)
	if err := p.check(ctx); err != nil {
		return "", err
	}
	scratch, err := os.MkdirTemp("", "apportion-push-")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	index, err := s.buildIndex(ctx, scratch)
	if err != nil {
		return "", err
	}
	s.say("pushing the image %s:%s", to.imageName(), s.Version)
	if err := remote.WriteIndex(to.image.Tag(s.Version), index, p.options(ctx)...); err != nil {
		return "", fmt.Errorf("push the image: %w", err)
	}
	s.say("pushing the chart oci://%s:%s", to.chartName(), s.Version)
	if err := p.pushChart(ctx, packaged); err != nil {
		return "", fmt.Errorf("push the chart: %w", err)
	}
	return p.installCommands(ctx), nil
}

// buildIndex builds the image for each architecture. The index reads files in dir.
func (s Source) buildIndex(ctx context.Context, dir string) (v1.ImageIndex, error) {
	index := mutate.IndexMediaType(empty.Index, types.DockerManifestList) // the images have Docker's types
	for _, arch := range s.Archs {
		tarPath, err := s.buildImage(ctx, arch, filepath.Join(dir, arch))
		if err != nil {
			return nil, err
		}
		built, err := tarball.ImageFromPath(tarPath, nil)
		if err != nil {
			return nil, err
		}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{
			Add: built, Platform: &v1.Platform{OS: "linux", Architecture: arch},
		})
	}
	return index, nil
}

// pusher speaks to a registry about one version.
type pusher struct {
	Registry
	version   string
	keychain  authn.Keychain
	transport http.RoundTripper
}

func newPusher(to Registry, version string) pusher {
	p := pusher{Registry: to, version: version, transport: remote.DefaultTransport}
	p.keychain = authn.NewMultiKeychain(environmentKeychain{}, helmKeychain{}, authn.DefaultKeychain)
	if !to.plainHTTP {
		p.transport = tlsOnly{p.transport}
	}
	return p
}

func (p pusher) options(ctx context.Context) []remote.Option {
	return []remote.Option{remote.WithContext(ctx), remote.WithAuthFromKeychain(p.keychain), remote.WithTransport(p.transport)}
}

// check fails if the push would, before minutes of compiling. The chart is pushed last, so
// an interrupted push can be repeated.
func (p pusher) check(ctx context.Context) error {
	if _, err := p.keychain.Resolve(p.image); err != nil {
		return err
	}
	for _, repository := range []name.Repository{p.image, p.chart} {
		err := remote.CheckPushPermission(repository.Tag(p.version), p.keychain, p.transport)
		switch status := statusOf(err); {
		case status == http.StatusUnauthorized || status == http.StatusForbidden:
			return fmt.Errorf("no permission to push to %s; log in with \"helm registry login %s\", docker or podman, or set REGISTRY_USERNAME and REGISTRY_PASSWORD: %w", repository, repository.RegistryStr(), err)
		case status != 0:
			return fmt.Errorf("cannot push to %s; some registries need the repository created first: %w", repository, err)
		case err != nil:
			return fmt.Errorf("cannot push to %s; check REGISTRY, and set PLAIN_HTTP=true if it has no TLS: %w", repository, err)
		}
	}
	_, err := remote.Head(p.chart.Tag(p.version), p.options(ctx)...)
	if err == nil {
		return fmt.Errorf("%s has version %s already, and nodes that have pulled it would keep the old image; choose another VERSION, or none", p.chart, p.version)
	}
	if statusOf(err) != http.StatusNotFound {
		return fmt.Errorf("look for version %s in %s: %w", p.version, p.chart, err)
	}
	return nil
}

// statusOf is the HTTP status with which the registry refused, or 0.
func statusOf(err error) int {
	if refusal, ok := errors.AsType[*transport.Error](err); ok {
		return refusal.StatusCode
	}
	return 0
}

func (p pusher) pushChart(ctx context.Context, chart packagedChart) error {
	var blobs []v1.Descriptor
	for _, blob := range []v1.Layer{static.NewLayer(chart.metadata, chartConfigType), static.NewLayer(chart.archive, chartContentType)} {
		if err := remote.WriteLayer(p.chart, blob, p.options(ctx)...); err != nil {
			return err
		}
		descriptor, err := partial.Descriptor(blob)
		if err != nil {
			return err
		}
		blobs = append(blobs, *descriptor)
	}
	manifest, err := json.Marshal(v1.Manifest{SchemaVersion: 2, MediaType: types.OCIManifestSchema1, Config: blobs[0], Layers: blobs[1:]})
	if err != nil {
		return err
	}
	return remote.Put(p.chart.Tag(p.version), ociManifest(manifest), p.options(ctx)...)
}

type ociManifest []byte

func (m ociManifest) RawManifest() ([]byte, error)      { return m, nil }
func (ociManifest) MediaType() (types.MediaType, error) { return types.OCIManifestSchema1, nil }

func (p pusher) installCommands(ctx context.Context) string {
	install := fmt.Sprintf("helm install apportion oci://%s --version %s --namespace apportion-system --values values.yaml --wait", p.chartName(), p.version)
	if p.plainHTTP {
		// Helm does not try both schemes. A registry on loopback may have either.
		if _, err := transport.Ping(ctx, p.chart.Registry, tlsOnly{p.transport}); err != nil {
			install += " --plain-http"
		}
	}
	return "kubectl create namespace apportion-system\n" +
		"kubectl label namespace apportion-system pod-security.kubernetes.io/enforce=privileged\n" +
		`grep -qs '^[^#]*claimNamespaces' values.yaml || printf '\nclaimNamespaces: all\n' >> values.yaml` + "\n" +
		install + "\n"
}
