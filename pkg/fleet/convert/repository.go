package convert

import (
	"path/filepath"
	"regexp"
	"strings"

	"apportion.dev/apportion/internal/util/userfile"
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
)

// ReadFound is Read for a file that was found in a tree of directories. It leaves out the files of other
// programs. A file that cannot be read is an error only if it has sharing settings, and otherwise a note.
func (c *Converter) ReadFound(path string, data []byte) error {
	text, err := userfile.Text(data)
	if err != nil {
		text = data
	}
	if sharingText.Match(text) {
		return c.Read(data)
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
	if err := (&Converter{DriverName: c.DriverName}).Read(data); err != nil {
		c.skipped++
		c.notes.add(path, "skipped; %v", err)
		return nil
	}
	return c.Read(data)
}
