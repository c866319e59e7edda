package convert

import (
	"bytes"
	"cmp"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"apportion.dev/apportion/pkg/util/display"
	"apportion.dev/apportion/pkg/util/userfile"
)

// A repository has many files of other programs, and their Helm values have keys such as "operator" too.
var (
	sharingText = regexp.MustCompile(`(?is)\b(timeSlicing|mps)\\?"?:.*replicas|mig-configs`)
	// ownKey matches the keys that tell NVIDIA's settings from any others.
	ownKey    = regexp.MustCompile(`\b(migStrategy|migManager|dcgmExporter|gfd|nvidiaDriverRoot|deviceListStrategy|gpu-operator|nvidia-device-plugin)"?:\s`)
	ownName   = regexp.MustCompile(`(?i)nvidia|nvdp|gpu-operator`)
	otherName = regexp.MustCompile(`(?i)\b(amd|intel|rocm)\b`)
	// ownKind matches the objects that are recognized by their content.
	ownKind = regexp.MustCompile(`\bkind"?:\s*["']?(ClusterPolicy|ClusterQueue|DaemonSet|Node|ResourceQuota|Helm\w+|Application\w*)(List)?\b|\bhelmCharts:`)
	// patchKey matches the fields by which a kustomization changes the objects of other files.
	patchKey = regexp.MustCompile(`\b(patches\w*|components|replacements|transformers|behavior)"?:`)
)

// ReadFound is Read for a file that was found in a tree of directories. It leaves out the files of other
// programs. A file that cannot be read is an error only if it has sharing settings, and otherwise a note.
func (c *Converter) ReadFound(path string, data []byte) error {
	text, err := userfile.Text(data)
	if err != nil {
		text = data
	}
	if strings.HasPrefix(filepath.Base(path), "kustomization.") && patchKey.Match(text) {
		c.overlays = append(c.overlays, filepath.Dir(path))
	}
	if sharingText.Match(text) {
		return c.readSource(path, data)
	}

	// The directories further up name the repository or the cluster, and not the program.
	names := strings.Split(filepath.ToSlash(path), "/")
	near := strings.Join(names[max(0, len(names)-3):], "/")
	byName := (ownName.MatchString(near) || ownKey.Match(text)) && !otherName.MatchString(near)
	byKind := ownKind.Match(text) && ownName.Match(text)
	if !byName && !byKind {
		c.unrelated++
		return nil
	}

	// A trial keeps half of a file from being converted.
	trial := Converter{DriverName: c.DriverName}
	err = trial.Read(data)
	for _, config := range trial.configs {
		err = cmp.Or(err, config.fault)
	}
	if err != nil {
		c.skipped++
		c.notes.add(path, "skipped; %v", err)
		return nil
	}
	return c.readSource(path, data)
}

// ReadBuilt is ReadFound for each object that kustomize has built from a directory.
func (c *Converter) ReadBuilt(dir string, data []byte) error {
	for object := range bytes.SplitSeq(data, []byte("\n---\n")) {
		if err := c.ReadFound(dir, object); err != nil {
			return err
		}
	}
	return nil
}

// readSource is Read, and remembers the file if it has settings.
func (c *Converter) readSource(path string, data []byte) error {
	count := func() int {
		return len(c.plugins) + len(c.configs) + len(c.layouts) + len(c.layoutsInUse) + len(c.resources)
	}
	settings := count()
	plugins := len(c.plugins)
	if err := c.Read(data); err != nil {
		return err
	}

	if count() > settings {
		c.sources = append(c.sources, path)
	}
	if slices.ContainsFunc(c.plugins[plugins:], func(p plugin) bool { return !p.disabled && !p.ofOperator }) {
		c.installers = append(c.installers, path)
	}
	return nil
}

// sourceNotes come before all other notes, because they may show that the whole result is wrong.
func (c *Converter) sourceNotes() (n notes) {
	if len(c.overlays) > 0 {
		n.add("the kustomizations in "+display.Some(c.overlays, 3), "their patches are not applied; to build a kustomization, specify its directory with -f")
	}
	if len(c.installers) > 1 {
		n.add("several files configure a device plugin", "their settings are merged; if they are for different clusters, convert one cluster at a time")
	}
	for _, path := range sorted(c.sources) {
		n.add(path, "supplied settings")
	}
	return n
}
