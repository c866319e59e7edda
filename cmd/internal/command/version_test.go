package command

import (
	"runtime/debug"
	"testing"
)

func TestTheCommitSaysIfTheTreeWasModified(t *testing.T) {
	const revision = "0123456789abcdef0123456789abcdef01234567"
	for want, settings := range map[string][]debug.BuildSetting{
		"":                   {{Key: "GOOS", Value: "linux"}},
		"0123456789ab":       {{Key: "vcs.revision", Value: revision}, {Key: "vcs.modified", Value: "false"}},
		"0123456789ab-dirty": {{Key: "vcs.modified", Value: "true"}, {Key: "vcs.revision", Value: revision}},
	} {
		if got := commitOf(settings); got != want {
			t.Errorf("the commit is %q, want %q", got, want)
		}
	}
}

func TestTheCommitStandsBesideTheVersion(t *testing.T) {
	defer func() { commit = "" }()
	commit = "abc1234-dirty"

	if got := Build(); got != Version()+" (commit abc1234-dirty)" {
		t.Errorf("the build is %q", got)
	}
}
