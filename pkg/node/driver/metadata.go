package driver

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	metadataapi "k8s.io/dynamic-resource-allocation/api/metadata"
	metadatav1alpha1 "k8s.io/dynamic-resource-allocation/api/metadata/v1alpha1"
	metadatav1beta1 "k8s.io/dynamic-resource-allocation/api/metadata/v1beta1"
	"k8s.io/dynamic-resource-allocation/devicemetadata"
	"k8s.io/dynamic-resource-allocation/resourceclaim"
	"k8s.io/utils/ptr"
	"tags.cncf.io/container-device-interface/specs-go"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/dynamic-resource-allocation/kubeletplugin"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/node/prepare"
	"apportion.dev/apportion/pkg/util/atomicfile"
)

// metadataVersions are those in which a metadata file has its content, one after the other. A reader
// takes the first that it knows, and KubeVirt 1.9 knows only v1alpha1.
var metadataVersions = []schema.GroupVersion{metadatav1beta1.SchemeGroupVersion, metadatav1alpha1.SchemeGroupVersion}

// metadataDir is where the helper library keeps the metadata files.
func (c Config) metadataDir() string { return filepath.Join(c.Dir(), "dra-device-metadata") }

// metadataSpec is the path of the CDI spec that mounts a request's metadata file (KEP-5304).
func (c Config) metadataSpec(claim types.UID, request string) string {
	return filepath.Join(c.CDIRoot, fmt.Sprintf("%s_metadata_%s_%s.json", c.DriverName, claim, request))
}

// removeMetadataSpecs is for a claim that the driver unprepared without the helper library.
func (c Config) removeMetadataSpecs(claim types.UID) error {
	names, err := filepath.Glob(c.metadataSpec(claim, "*"))
	errs := []error{err}
	for _, name := range names {
		errs = append(errs, os.Remove(name))
	}
	return errors.Join(errs...)
}

// restoreMetadataSpecs writes the specs of prepared claims that are missing or damaged. The helper
// library writes them only when a claim is prepared, and the CDI folder may be emptied while the
// pod runs. It is meant for startup, when the helper writes none.
func (c Config) restoreMetadataSpecs(prepared []*prepare.Record) error {
	var errs []error
	for _, record := range prepared {
		for _, device := range record.Devices {
			if err := c.restoreMetadataSpec(record.Claim, resourceclaim.BaseRequestRef(device.Request)); err != nil {
				errs = append(errs, fmt.Errorf("request %s of claim %s: %w", device.Request, record.Claim, err))
			}
		}
	}
	return errors.Join(errs...)
}

func (c Config) restoreMetadataSpec(claim prepare.ClaimRef, request string) error {
	if spec, err := os.ReadFile(c.metadataSpec(claim.UID, request)); err == nil && json.Valid(spec) {
		return nil
	}
	file := filepath.Join(c.metadataDir(), claim.Namespace+"_"+claim.Name, request, "metadata.json")
	data, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if len(data) == 0 {
		return nil // The last Prepare was cut short, or the power failed: the kubelet calls again.
	}
	var content metadataapi.DeviceMetadata
	if err := devicemetadata.DecodeMetadataFromStream(json.NewDecoder(bytes.NewReader(data)), &content); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	if content.UID != claim.UID {
		return nil // A later claim has the name.
	}
	inContainer := metadataapi.ResourceClaimFilePath(c.DriverName, claim.Name, request)
	if name := ptr.Deref(content.PodClaimName, ""); name != "" {
		inContainer = metadataapi.ResourceClaimTemplateFilePath(c.DriverName, name, request)
	}
	spec := &specs.Spec{Kind: c.DriverName + "/metadata", Devices: []specs.Device{{
		Name:           string(claim.UID) + "_" + request,
		ContainerEdits: specs.ContainerEdits{Mounts: []*specs.Mount{{HostPath: file, ContainerPath: inContainer, Options: []string{"ro", "bind"}}}},
	}}}
	if spec.Version, err = specs.MinimumRequiredVersion(spec); err != nil {
		return err
	}
	if data, err = json.MarshalIndent(spec, "", "  "); err != nil {
		return err
	}
	return atomicfile.WriteVolatile(c.metadataSpec(claim.UID, request), data, 0o644)
}

// metadata is what the pod can read about its device: its published attributes, and for
// a share how much of the device it is.
func metadata(model *devicemodel.Model, device prepare.Device) *kubeletplugin.DeviceMetadata {
	published, _ := model.Device(device.Device)
	attributes := make(map[string]resourceapi.DeviceAttribute, len(published.API.Attributes)+len(device.Consumed))
	for name, value := range published.API.Attributes {
		attributes[string(name)] = value
	}
	if device.MIG != nil {
		attributes[devicemodel.AttributeUUID] = resourceapi.DeviceAttribute{StringValue: new(device.MIG.UUID)}
	}
	if device.ShareID != nil {
		attributes["shareID"] = resourceapi.DeviceAttribute{StringValue: new(string(*device.ShareID))}
	}
	for name, value := range devicemodel.WithoutTurn(device.Consumed) {
		q, err := resource.ParseQuantity(value)
		if err != nil {
			continue // Checked when the claim was prepared.
		}
		attributes[shareAmount(name)] = resourceapi.DeviceAttribute{IntValue: new(q.Value())}
	}
	return &kubeletplugin.DeviceMetadata{Attributes: attributes}
}

// shareAmount is the metadata attribute for a share's part of a capacity: memory in
// bytes, computePercent in percent.
func shareAmount(capacity string) string {
	switch capacity {
	case devicemodel.CapacityMemory:
		return "shareMemoryBytes"
	case devicemodel.CapacityComputePercent:
		return "shareComputePercent"
	}
	return capacity
}
