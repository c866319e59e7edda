package release

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

// krewFile has the plugin's name, as an index of krew's requires.
const krewFile = "apportion.yaml"

// krewPlugin is a manifest of krew, the package manager of kubectl's plugins.
type krewPlugin struct {
	metav1.TypeMeta
	Metadata struct {
		Name string `json:"name"`
	} `json:"metadata"`
	Spec krewSpec `json:"spec"`
}

type krewSpec struct {
	Version          string         `json:"version"`
	ShortDescription string         `json:"shortDescription"`
	Caveats          string         `json:"caveats"`
	Platforms        []krewPlatform `json:"platforms"`
}

type krewPlatform struct {
	Selector metav1.LabelSelector `json:"selector"`
	URI      string               `json:"uri"`
	SHA256   string               `json:"sha256"`
	Files    []krewFiles          `json:"files"`
	Bin      string               `json:"bin"`
}

type krewFiles struct {
	From string `json:"from"`
	To   string `json:"to"`
}

// krewPlatform describes an archive that has been written.
func (w writer) krewPlatform(p Platform, name, extension, program string) (krewPlatform, error) {
	content, err := os.ReadFile(filepath.Join(w.out, name+extension))
	uri := name + extension
	if w.URL != "" {
		uri = strings.TrimSuffix(w.URL, "/") + "/" + uri
	}
	return krewPlatform{
		Selector: metav1.LabelSelector{MatchLabels: map[string]string{"os": p.OS, "arch": p.Arch}},
		URI:      uri, SHA256: fmt.Sprintf("%x", sha256.Sum256(content)),
		Files: []krewFiles{{name + "/" + program, "."}, {name + "/LICENSE", "."}}, Bin: program,
	}, err
}

func (w writer) krewManifest(platforms []krewPlatform) error {
	if len(platforms) == 0 {
		return nil
	}
	plugin := krewPlugin{APIVersion: "krew.googlecontainertools.github.com/v1alpha2", Kind: "Plugin", Spec: krewSpec{
		Version: "v" + w.Version, ShortDescription: "Inspect, plan and simulate GPU allocation", Platforms: platforms,
		Caveats: "For shell completion:\n  ln -s kubectl-apportion ~/.krew/bin/kubectl_complete-apportion\n",
	}}
	plugin.Metadata.Name = "apportion"
	manifest, err := yaml.Marshal(plugin)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(w.out, krewFile), manifest, 0o644)
}
