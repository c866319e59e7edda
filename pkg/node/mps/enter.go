package mps

import (
	"path/filepath"

	"apportion.dev/apportion/pkg/node/mountns"
)

// room is where an isolated program runs: with a GPU's folders in the places where clients have them.
func room(root, folder string, argv []string) mountns.Spec {
	return mountns.Spec{Root: root, Argv: argv, Scratch: []string{"/tmp"}, Binds: []mountns.Bind{
		{Source: filepath.Join(folder, pipeFolder), Target: pipeInside},
		{Source: filepath.Join(folder, logFolder), Target: logInside},
		{Source: filepath.Join(folder, shmFolder), Target: shmInside},
	}}
}

// Enter turns this process, which must be alone in its mount namespace, into the
// program that the JSON from a [Supervisor] describes. The main goroutine must call it.
// It returns only if that fails.
func Enter(description string) error { return mountns.Enter(description) }
