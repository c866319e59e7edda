package driver

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"

	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/gpu/health"
	"apportion.dev/apportion/pkg/node/follow"
	"apportion.dev/apportion/pkg/util/atomicfile"
)

// healthDir has a file for the health of each GPU.
func (c Config) healthDir() string { return filepath.Join(c.Dir(), "health") }

// healthStore keeps the health of the GPUs across restarts. It runs on the loop's goroutine.
type healthStore struct {
	dir string
}

func (s healthStore) file(uuid string) string {
	return filepath.Join(s.dir, url.PathEscape(uuid)+".json")
}

// read reads what the last process knew of the GPUs' health. The health of a GPU whose file
// cannot be read starts from scratch.
func (s healthStore) read(ctx context.Context) map[string]health.Record {
	records := map[string]health.Record{}
	err := errors.Join(os.MkdirAll(s.dir, 0o700), atomicfile.Sweep(s.dir))
	files, listErr := os.ReadDir(s.dir)
	err = errors.Join(err, listErr)

	for _, file := range files {
		var record health.Record
		data, readErr := os.ReadFile(filepath.Join(s.dir, file.Name()))
		if readErr == nil {
			record, readErr = health.Decode(data)
		}
		if readErr != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", file.Name(), readErr))
			continue
		}
		records[record.GPU] = record
	}

	if err != nil {
		klog.FromContext(ctx).Error(err, "What was known of the health of some GPUs is lost", "directory", s.dir)
	}
	return records
}

// save writes and removes files.
func (s healthStore) save(changed follow.SaveHealth) error {
	var errs []error
	for uuid, record := range changed.Records {
		data, err := health.Encode(record)
		if err == nil {
			err = atomicfile.Write(s.file(uuid), data, 0o600)
		}
		errs = append(errs, err)
	}

	for _, uuid := range changed.Forgotten {
		if err := os.Remove(s.file(uuid)); !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
