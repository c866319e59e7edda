// Command apportion-mps-hook is what container runtimes run for containers with MPS, as their CDI
// specs say. If it fails the container does not start, and the runtime shows the line on stderr.
package main

import (
	"fmt"
	"os"

	"apportion.dev/apportion/internal/mpshook"
)

func main() {
	if err := mpshook.Run(os.Stdin); err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", mpshook.Program, err)
		os.Exit(1)
	}
}
