// Package bundle collects what a bug report needs from a cluster into one archive.
//
// It reads no Secret or ConfigMap, and copies no pod of a user. Of other objects, it copies only the
// fields that redact.go names.
//
// The archive has these files:
//
//   - check.json: the results of apportion check.
//   - doctor.txt: the findings of apportion doctor, without the container runtime's messages.
//   - versions.yaml: the CLI, Kubernetes, the images and the NVIDIA drivers.
//   - gpunodes.yaml, gpufleets.yaml, deviceclasses.yaml: all objects of these kinds, without the
//     configs of DeviceClasses.
//   - daemonsets.yaml, pods.yaml: the images, arguments and status of Apportion's own DaemonSets
//     and pods.
//   - events.yaml: the last 5,000 Events of nodes, claims, Apportion's namespace, and pods whose
//     claims could not be prepared.
//   - nodes/NODE/: the Node, its ResourceSlices, and apportion inventory as run in the kubelet
//     plugin's container.
//   - logs/: the last 5,000 lines of Apportion's containers, also from before a restart.
//   - missing.txt: what could not be read, and why.
package bundle

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

// File is one file of the archive, and how to get its content.
type File struct {
	Name string
	Read func(context.Context) ([]byte, error)
}

// Archive is the files that have been read, and what could not be.
type Archive struct {
	files []entry
	// Missing has a line for each file that is missing or incomplete, with the reason.
	Missing []string
}

type entry struct {
	name    string
	content []byte
}

// Add reads files, several at once. A cluster that needs a bug report may answer only some
// questions, so a file that cannot be read in time is noted and does not stop the others.
func (a *Archive) Add(ctx context.Context, timeout time.Duration, files ...File) {
	contents, errs := make([][]byte, len(files)), make([]error, len(files))
	var group errgroup.Group
	group.SetLimit(8)
	for i, file := range files {
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			contents[i], errs[i] = file.Read(ctx)
			return nil
		})
	}
	_ = group.Wait() // The errors are in errs.
	for i, file := range files {
		if errs[i] != nil {
			a.Missing = append(a.Missing, fmt.Sprintf("%s: %v", file.Name, errs[i]))
		}
		if errs[i] == nil || len(contents[i]) > 0 {
			a.files = append(a.files, entry{file.Name, contents[i]})
		}
	}
}

// Write writes a tar.gz with all files below one directory.
func (a *Archive) Write(out io.Writer, directory string, now time.Time) error {
	files := a.files
	if len(a.Missing) > 0 {
		files = append([]entry{{"missing.txt", []byte(strings.Join(a.Missing, "\n") + "\n")}}, files...)
	}
	compressed := gzip.NewWriter(out)
	archive := tar.NewWriter(compressed)
	for _, file := range files {
		header := &tar.Header{Name: path.Join(directory, file.name), Mode: 0o644, Size: int64(len(file.content)), ModTime: now}
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		if _, err := archive.Write(file.content); err != nil {
			return err
		}
	}
	return errors.Join(archive.Close(), compressed.Close())
}
