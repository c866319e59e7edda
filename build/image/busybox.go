package image

import (
	"context"
	"fmt"
	"os/exec"
	"path"
	"strings"
)

// busyboxFolder is where an image has busybox and its applets.
const busyboxFolder = "/bin"

// Busybox returns the busybox program at a path on disk, which this machine must be
// able to run, as a file of an image, and a link beside it for each of its applets.
func Busybox(ctx context.Context, program string) ([]File, error) {
	output, err := exec.CommandContext(ctx, program, "--list").Output()
	if err != nil {
		return nil, fmt.Errorf("list the applets of %s: %w", program, err)
	}
	return busyboxFiles(program, strings.Fields(string(output))), nil
}

func busyboxFiles(program string, applets []string) []File {
	target := path.Join(busyboxFolder, "busybox")
	files := []File{{Path: target, Source: program, Mode: 0o755}}
	for _, applet := range applets {
		if link := path.Join(busyboxFolder, applet); link != target {
			files = append(files, File{Path: link, Link: target})
		}
	}
	return files
}
