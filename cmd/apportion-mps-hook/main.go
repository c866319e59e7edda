// Command apportion-mps-hook is what container runtimes run for containers with MPS, as their CDI
// specs say. If it fails the container does not start, and the runtime shows the line on stderr.
package main

import (
	"fmt"
	"os"

	"apportion.dev/apportion/pkg/node/mpshook"
)

func main() {
	if len(os.Args) == 2 && (os.Args[1] == "--help" || os.Args[1] == "-h") {
		fmt.Printf("Usage: %s < STATE\n\nA container runtime runs this OCI hook, which refuses a container with the MPS limits of several claims or requests.\n", mpshook.Program)
		return
	}
	if err := mpshook.Run(os.Stdin); err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", mpshook.Program, err)
		os.Exit(mpshook.Status(err))
	}
}
