package release

import (
	"encoding/base64"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/validate"
	"helm.sh/helm/v4/pkg/chart/v2/loader"

	"apportion.dev/apportion/build/internal/standin"
)

// startRegistry serves a registry on loopback, which wants the password unless it is empty.
// The test has nobody's credentials.
func startRegistry(t *testing.T, password string) Registry {
	t.Helper()
	for _, variable := range []string{"HOME", "DOCKER_CONFIG", "HELM_CONFIG_HOME", "XDG_RUNTIME_DIR", "XDG_CONFIG_HOME"} {
		t.Setenv(variable, t.TempDir())
	}
	for _, variable := range []string{"HELM_REGISTRY_CONFIG", "REGISTRY_AUTH_FILE", "REGISTRY_USERNAME", "REGISTRY_PASSWORD"} {
		t.Setenv(variable, "")
	}
	handler := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, got, _ := r.BasicAuth(); got != password {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		handler.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	to, err := ParseRegistry(server.Listener.Addr().String()+"/team/", false)
	must(t, err)
	return to
}

func wantNothingCompiled(t *testing.T, source Source) {
	t.Helper()
	if _, err := os.Stat(filepath.Join(source.Root, "calls")); !os.IsNotExist(err) {
		t.Errorf("the Go tool was called first: %v", err)
	}
}

func TestPushPutsBothArchitecturesAndAChartThatNamesThem(t *testing.T) {
	source, to := standInSource(t, "-r", "1.2.3"), startRegistry(t, "")
	commands, err := Push(t.Context(), source, to)
	must(t, err)
	prefix := to.image.RegistryStr() + "/team"
	if want := ">> values.yaml\nhelm install apportion oci://" + prefix + "/charts/apportion --version 1.2.3 --namespace apportion-system --values values.yaml --wait --plain-http\n"; !strings.HasSuffix(commands, want) {
		t.Errorf("the commands are\n%swant at their end%s", commands, want)
	}
	pull := func(reference string, options ...remote.Option) v1.Image {
		parsed, err := name.ParseReference(prefix + reference)
		must(t, err)
		pulled, err := remote.Image(parsed, options...)
		must(t, err)
		return pulled
	}
	for _, arch := range []string{"amd64", "arm64"} {
		pulled := pull("/apportion:1.2.3", remote.WithPlatform(v1.Platform{OS: "linux", Architecture: arch}))
		must(t, validate.Image(pulled))
		if config, err := pulled.ConfigFile(); err != nil || config.Architecture != arch {
			t.Errorf("a node with %s gets %+v, %v", arch, config, err)
		}
	}
	layers, err := pull("/charts/apportion:1.2.3").Layers()
	must(t, err)
	archive, err := layers[0].Compressed()
	must(t, err)
	defer func() { must(t, archive.Close()) }()
	chart, err := loader.LoadArchive(archive)
	must(t, err)
	values, _ := chart.Values["image"].(map[string]any)
	if values["repository"] != prefix+"/apportion" || values["tag"] != "" || chart.Metadata.AppVersion != "1.2.3" {
		t.Errorf("the chart has the image %v and the appVersion %s", values, chart.Metadata.AppVersion)
	}

	again := standInSource(t, "-r", "1.2.3")
	_, err = Push(t.Context(), again, to)
	wantError(t, err, "has version 1.2.3 already")
	wantNothingCompiled(t, again)
}

func TestPushUsesTheCredentialsOfHelmOrDocker(t *testing.T) {
	for variable, file := range map[string]string{"HELM_CONFIG_HOME": "registry/config.json", "DOCKER_CONFIG": "config.json"} {
		t.Run(variable, func(t *testing.T) {
			source, to := standInSource(t, "-r", ""), startRegistry(t, "secret")
			source.Archs = []string{"arm64"}
			_, err := Push(t.Context(), source, to)
			wantError(t, err, `log in with "helm registry login `+to.image.RegistryStr()+`"`)
			wantNothingCompiled(t, source)

			path := filepath.Join(os.Getenv(variable), file)
			must(t, os.MkdirAll(filepath.Dir(path), 0o700))
			login := fmt.Sprintf(`{"auths":{%q:{"auth":%q}}}`, to.image.RegistryStr(), base64.StdEncoding.EncodeToString([]byte("user:secret")))
			must(t, os.WriteFile(path, []byte(login), 0o600))
			commands, err := Push(t.Context(), source, to)
			if err != nil || !strings.Contains(commands, "-dev.2") {
				t.Errorf("commands %q, %v; want a development version", commands, err)
			}
		})
	}
}

func TestPushUsesTheCredentialsOfTheEnvironment(t *testing.T) {
	source, to := standInSource(t, "-r", "1.2.3"), startRegistry(t, "secret")
	t.Setenv("REGISTRY_PASSWORD", "secret")
	_, err := Push(t.Context(), source, to)
	wantError(t, err, "set both or neither")
	t.Setenv("REGISTRY_USERNAME", "user")
	_, err = Push(t.Context(), source, to)
	must(t, err)
}

// The client library tries plain HTTP on loopback as it does for private addresses.
func TestPushDoesNotFallBackToPlainHTTP(t *testing.T) {
	source, to := standInSource(t, "-r", "1.2.3"), startRegistry(t, "")
	to.plainHTTP = false
	_, err := Push(t.Context(), source, to)
	wantError(t, err, "set PLAIN_HTTP=true if it has no TLS")
	wantNothingCompiled(t, source)
}

func TestPushRefusesArchitecturesThatItCannotBuild(t *testing.T) {
	source, to := standInSource(t, "-r", "1.2.3"), startRegistry(t, "")
	t.Setenv("PATH", "")
	standin.Script(t, "apt-get", "")
	standin.Script(t, "sh", "")
	missing := "install the packages gcc-aarch64-linux-gnu and libc6-dev-arm64-cross"
	if runtime.GOARCH == "arm64" {
		missing = "install the packages gcc-x86-64-linux-gnu and libc6-dev-amd64-cross"
	}
	for archs, want := range map[string]string{
		"amd64 arm64":                         missing,
		"aarch64":                             `architecture "aarch64" is unknown`,
		runtime.GOARCH + " " + runtime.GOARCH: "twice",
	} {
		source.Archs = strings.Fields(archs)
		_, err := Push(t.Context(), source, to)
		wantError(t, err, want)
	}
}

func TestPushCompilesNothingIfItCannotFinish(t *testing.T) {
	for program, test := range map[string]struct{ script, want string }{
		"apt-get": {`case "$*" in *=arm64*) exit 100 ;; esac; PATH=${PATH#*:} apt-get "$@"`, "for arm64; each of apt's sources"},
		"gcc":     {"exit 1", "cannot link a static program"},
	} {
		t.Run(program, func(t *testing.T) {
			source := standInSource(t, "-r", "1.2.3")
			source.Archs = Archs()
			standin.Script(t, program, test.script)

			_, err := Push(t.Context(), source, startRegistry(t, ""))
			wantError(t, err, test.want)
			if _, err := os.Stat(filepath.Join(source.Root, "calls")); err == nil {
				t.Error("go was called")
			}
		})
	}
}

func TestParseRegistry(t *testing.T) {
	for text, plainHTTP := range map[string]bool{
		"registry.example.com": false, "registry.example.com:5000/a/b-c": false, "192.0.2.1:5000/a": false, "localhost.example.com/a": false,
		"localhost:5000": true, "127.0.0.1:5000/a": true, "[::1]:5000/a": true,
	} {
		if got, err := ParseRegistry(text, false); err != nil || got.plainHTTP != plainHTTP || got.image.Name() != text+"/apportion" {
			t.Errorf("%s: %+v, %v", text, got, err)
		}
	}
	for text, want := range map[string]string{
		"":                             "REGISTRY is not set",
		"https://registry.example.com": "has a scheme",
		"team":                         "does not begin with a host",
		"team/gpu":                     "does not begin with a host",
		"user@registry.example.com":    "does not begin with a host",
		"registry.example.com/Team":    `has "Team" in its path`,
		"registry.example.com/a:1.0":   `has "a:1.0" in its path`,
		"registry.example.com//a":      `has "" in its path`,
	} {
		_, err := ParseRegistry(text, false)
		wantError(t, err, want)
	}
}
