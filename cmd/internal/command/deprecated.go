package command

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/pflag"
)

// AddDeprecated adds a string flag that is accepted, but hidden from the help. Using it prints
// the advice.
func AddDeprecated(flags *pflag.FlagSet, value *string, name, advice string) {
	flags.StringVar(value, name, "", "Deprecated: "+advice+".")
	flag := flags.Lookup(name)
	flag.Hidden, flag.Deprecated = true, advice
}

// Alias keeps a released spelling of a flag that takes a value. Help does not show it.
func Alias(flags *pflag.FlagSet, name, of string) {
	flags.Func(name, "Use --"+of+".", func(value string) error { return flags.Set(of, value) })
	flags.Lookup(name).Hidden = true
}

// FakeMachine is the deprecated flag --fake-machine: the directory of a machine from
// "apportion fake create". It stands for that machine's driver root.
type FakeMachine struct{ dir string }

// AddFlag adds the flag. successor is the flag that names a driver root.
func (m *FakeMachine) AddFlag(flags *pflag.FlagSet, successor string) {
	AddDeprecated(flags, &m.dir, "fake-machine", "use "+successor+" with the machine's subdirectory root")
}

// Override sets each driver root to the machine's, if the flag was used.
func (m *FakeMachine) Override(roots ...*string) error {
	if m.dir == "" {
		return nil
	}
	if !filepath.IsAbs(m.dir) {
		return fmt.Errorf("--fake-machine %q: specify an absolute path", m.dir)
	}
	root := filepath.Join(m.dir, "root")
	if _, err := os.Stat(root); err != nil {
		return fmt.Errorf(`--fake-machine %s: %w; create the machine with "apportion fake create"`, m.dir, err)
	}
	for _, r := range roots {
		*r = root
	}
	return nil
}
