package command

import (
	"fmt"
	"runtime/debug"
)

// The linker sets these (-X): version for a release, and commit where Go cannot see the repository.
var (
	version = "0.18.0-dev"
	commit  string
)

// Version is the program's version. Unless it was built for a release, that is the chart's: the
// next release, with "-dev".
func Version() string { return version }

// Commit is the source of the program. It ends with "-dirty" for a modified tree, and is empty if unknown.
func Commit() string {
	if info, ok := debug.ReadBuildInfo(); ok && commit == "" {
		return commitOf(info.Settings)
	}
	return commit
}

func commitOf(settings []debug.BuildSetting) string {
	values := map[string]string{}
	for _, setting := range settings {
		values[setting.Key] = setting.Value
	}

	revision := fmt.Sprintf("%.12s", values["vcs.revision"])
	if revision != "" && values["vcs.modified"] == "true" {
		return revision + "-dirty"
	}
	return revision
}

// Build is the version with the commit, for people to read.
func Build() string {
	if Commit() == "" {
		return version
	}
	return version + " (commit " + Commit() + ")"
}
