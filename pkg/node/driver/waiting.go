package driver

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/node/prepare"
	"apportion.dev/apportion/pkg/protocol/stored"
	"apportion.dev/apportion/pkg/util/atomicfile"
)

// allocation is a claim with the names of its devices on this node, but for admin access.
type allocation struct {
	Namespace string    `json:"namespace"`
	Name      string    `json:"name"`
	UID       types.UID `json:"uid"`
	Devices   []string  `json:"devices"`
}

func allocationOf(c Config, claim *resourceapi.ResourceClaim) allocation {
	a := allocation{Namespace: claim.Namespace, Name: claim.Name, UID: claim.UID}
	if claim.Status.Allocation == nil {
		return a
	}
	for _, result := range claim.Status.Allocation.Devices.Results {
		if result.Driver == c.DriverName && result.Pool == c.NodeName && !ptr.Deref(result.AdminAccess, false) {
			a.Devices = append(a.Devices, result.Device)
		}
	}
	return a
}

// isOn says whether it has a device of one of the GPUs, which are given by UUID.
func (a allocation) isOn(model *devicemodel.Model, gpus map[string]bool) bool {
	return len(gpus) > 0 && slices.ContainsFunc(a.Devices, func(name string) bool {
		device, _ := model.Device(name)
		return gpus[device.GPUUUID]
	})
}

// allocations are by the claim's UID.
type allocations map[types.UID]allocation

func allocationsOf(records []*prepare.Record) allocations {
	all := allocations{}
	for _, record := range records {
		a := allocation{Namespace: record.Claim.Namespace, Name: record.Claim.Name, UID: record.Claim.UID}
		for i := range record.Devices {
			if device := &record.Devices[i]; !device.AdminAccess {
				a.Devices = append(a.Devices, device.Device)
			}
		}
		all[a.UID] = a
	}
	return all
}

// devices is nil if the allocations are.
func (all allocations) devices() map[string]bool {
	if all == nil {
		return nil
	}
	names := map[string]bool{}
	for _, a := range all {
		for _, name := range a.Devices {
			names[name] = true
		}
	}
	return names
}

// waitingFile keeps the claims that wait across a restart of the plugin: the kubelet may take more
// than a minute to ask for them again. It exists only while there are some.
type waitingFile struct {
	path string
	// data is what it holds.
	data []byte
}

const waitingVersion = stored.First

type waitingContent struct {
	stored.Header
	Claims []allocation `json:"claims"`
}

func (c Config) waitingFile() waitingFile {
	return waitingFile{path: filepath.Join(c.Dir(), "waiting.json")}
}

// load returns no claims, but never nil, with an error.
func (f *waitingFile) load() (all allocations, err error) {
	all = allocations{}
	f.data, err = os.ReadFile(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		return all, nil
	}
	var content waitingContent
	if err == nil {
		err = stored.Unmarshal(f.data, waitingVersion, &content)
	}
	if err != nil {
		return all, fmt.Errorf("read %s: %w", f.path, err)
	}
	for _, a := range content.Claims {
		all[a.UID] = a
	}
	return all, nil
}

func (f *waitingFile) save(all allocations) error {
	if len(all) == 0 {
		if f.data == nil {
			return nil
		}
		f.data = nil
		return os.RemoveAll(f.path)
	}
	claims := slices.SortedFunc(maps.Values(all), func(a, b allocation) int { return cmp.Compare(a.UID, b.UID) })
	data, err := json.Marshal(waitingContent{Version: waitingVersion, Claims: claims})
	if err != nil || bytes.Equal(data, f.data) {
		return err
	}
	if err := atomicfile.WriteVolatile(f.path, data, 0o600); err != nil {
		return err
	}
	f.data = data
	return nil
}
