package release

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/docker/cli/cli/config"
	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"helm.sh/helm/v4/pkg/helmpath"
)

// Registry is where an image and a chart are pushed.
type Registry struct {
	// prefix is HOST or HOST/PATH.
	prefix       string
	image, chart name.Repository
	// plainHTTP allows requests without TLS.
	plainHTTP bool
}

// pathComponent is from the OCI Distribution Specification.
var pathComponent = regexp.MustCompile(`^[a-z0-9]+((\.|_|__|-+)[a-z0-9]+)*$`)

// hostAndPort is a DNS name, an IPv4 address, or an IPv6 address in brackets.
var hostAndPort = regexp.MustCompile(`^([a-zA-Z0-9]([a-zA-Z0-9.-]*[a-zA-Z0-9])?|\[[0-9a-fA-F:]+\])(:[0-9]+)?$`)

// ParseRegistry reads HOST or HOST/PATH. Requests without TLS are allowed on loopback, and
// elsewhere with plainHTTP.
func ParseRegistry(text string, plainHTTP bool) (Registry, error) {
	const example = "such as REGISTRY=registry.example.com/team"
	if text == "" {
		return Registry{}, errors.New("REGISTRY is not set; name where to push, " + example)
	}
	if strings.Contains(text, "://") {
		return Registry{}, fmt.Errorf("REGISTRY %q has a scheme; specify only host and path, %s", text, example)
	}
	prefix := strings.TrimSuffix(text, "/")
	parts := strings.Split(prefix, "/")
	// A container runtime takes any other first part for a user of Docker Hub.
	if !hostAndPort.MatchString(parts[0]) || !strings.ContainsAny(parts[0], ".:") {
		return Registry{}, fmt.Errorf("REGISTRY %q does not begin with a host that has a dot or a port, %s", text, example)
	}
	for _, part := range parts[1:] {
		if !pathComponent.MatchString(part) {
			return Registry{}, fmt.Errorf("REGISTRY %q has %q in its path, where only lower-case letters and digits are valid, with '.', '_' or '-' between them", text, part)
		}
	}
	r := Registry{prefix: prefix, plainHTTP: plainHTTP || isLoopback(parts[0])}
	var options []name.Option
	if r.plainHTTP {
		options = append(options, name.Insecure)
	}
	var imageErr, chartErr error
	r.image, imageErr = name.NewRepository(r.imageName(), options...)
	r.chart, chartErr = name.NewRepository(r.chartName(), options...)
	if err := cmp.Or(imageErr, chartErr); err != nil {
		return Registry{}, fmt.Errorf("REGISTRY %q: %w", text, err)
	}
	return r, nil
}

func (r Registry) imageName() string { return r.prefix + "/apportion" }
func (r Registry) chartName() string { return r.prefix + "/charts/apportion" }

func isLoopback(address string) bool {
	host := (&url.URL{Host: address}).Hostname()
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// tlsOnly refuses requests without TLS. The registry client would fall back to them by itself
// for private addresses, and send the credentials along.
type tlsOnly struct{ next http.RoundTripper }

func (t tlsOnly) RoundTrip(request *http.Request) (*http.Response, error) {
	if request.URL.Scheme != "https" {
		return nil, errors.New("plain HTTP needs PLAIN_HTTP=true")
	}
	return t.next.RoundTrip(request)
}

// environmentKeychain has the credentials that a CI job is given.
type environmentKeychain struct{}

func (environmentKeychain) Resolve(authn.Resource) (authn.Authenticator, error) {
	username, password := os.Getenv("REGISTRY_USERNAME"), os.Getenv("REGISTRY_PASSWORD")
	switch {
	case username == "" && password == "":
		return authn.Anonymous, nil
	case username == "" || password == "":
		return nil, errors.New("only one of REGISTRY_USERNAME and REGISTRY_PASSWORD is set; set both or neither")
	}
	return &authn.Basic{Username: username, Password: password}, nil
}

// helmKeychain has the credentials of "helm registry login", which needs no Docker.
type helmKeychain struct{}

func (helmKeychain) Resolve(target authn.Resource) (authn.Authenticator, error) {
	path := cmp.Or(os.Getenv("HELM_REGISTRY_CONFIG"), helmpath.ConfigPath(filepath.Join("registry", "config.json")))
	text, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return authn.Anonymous, nil
	} else if err != nil {
		return nil, fmt.Errorf("read Helm's credentials: %w", err)
	}
	file, err := config.LoadFromReader(strings.NewReader(string(text)))
	if err != nil {
		return nil, fmt.Errorf("read Helm's credentials in %s: %w", path, err)
	}
	host := target.RegistryStr()
	if host == name.DefaultRegistry {
		host = authn.DefaultAuthKey
	}
	found, err := file.GetAuthConfig(host)
	if err != nil {
		return nil, fmt.Errorf("read Helm's credentials for %s: %w", host, err)
	}
	credentials := authn.AuthConfig{Username: found.Username, Password: found.Password, IdentityToken: found.IdentityToken, RegistryToken: found.RegistryToken}
	if credentials == (authn.AuthConfig{}) {
		return authn.Anonymous, nil
	}
	return authn.FromConfig(credentials), nil
}
