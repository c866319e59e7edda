package driver

import (
	"path/filepath"

	"k8s.io/apimachinery/pkg/types"
	drapb "k8s.io/kubelet/pkg/apis/dra/v1"
	"tags.cncf.io/container-device-interface/specs-go"

	"apportion.dev/apportion/pkg/node/mps"
	"apportion.dev/apportion/pkg/node/mpshook"
	"apportion.dev/apportion/pkg/node/prepare"
)

func (c Config) mpsSocket() string     { return filepath.Join(c.MPSDir(), mps.SocketName) }
func (c Config) mpsHookOnHost() string { return filepath.Join(c.Dir(), mpshook.Program) }

func (c Config) mpsClient() *mps.Client {
	client := mps.New(c.mpsSocket())
	client.Deployed = c.MPSDeployed
	return client
}

// mpsEdits are what a container needs to use the MPS daemon of the GPU.
func (c Config) mpsEdits(gpu string, shmOwner types.UID, m prepare.MPS) specs.ContainerEdits {
	return mps.Edits(c.MPSDir(), gpu, shmOwner, m.Percent, m.PinnedBytes)
}

func (c Config) mpsHook(gpu string, requests int) *specs.Hook {
	hook := mpshook.Hook{Requests: requests, Metadata: c.metadataDir(), Supervisor: c.mpsSocket(), Control: mps.ControlSocket(c.MPSDir(), gpu)}
	return &specs.Hook{HookName: "createRuntime", Path: c.mpsHookOnHost(), Args: hook.Args(), Timeout: new(45)}
}

// noRequest cannot be the name of a request. The kubelet gives a container that names no request all
// devices in their order, and any other container only those of its requests.
const noRequest = "*"

// addWholeClaimDevices completes an answer of the helper library, which would write a metadata file
// for every request name that it sees.
func addWholeClaimDevices(preparer *prepare.Preparer, response *drapb.NodePrepareResourcesResponse) error {
	for uid, claim := range response.GetClaims() {
		if len(claim.GetDevices()) == 0 {
			continue
		}
		record, err := preparer.Record(types.UID(uid))
		if err != nil {
			return err
		}
		if record == nil || preparer.WholeClaimDevice(record) == "" {
			continue
		}
		first := claim.GetDevices()[0]
		claim.Devices = append(claim.Devices, &drapb.Device{
			RequestNames: []string{noRequest}, CdiDeviceIds: []string{preparer.WholeClaimDevice(record)},
			PoolName: first.GetPoolName(), DeviceName: first.GetDeviceName(), ShareId: first.ShareId,
		})
	}
	return nil
}
