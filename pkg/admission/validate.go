package admission

import (
	"errors"
	"fmt"
	"reflect"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

// Resources of the group resource.k8s.io that hold parameters.
const (
	resourceClaims    = "resourceclaims"
	resourceTemplates = "resourceclaimtemplates"
	deviceClasses     = "deviceclasses"
)

// subject is the part of an object that is checked.
type subject struct {
	// path is where the list of parameters is in the object.
	path   *field.Path
	config []resourceapi.DeviceClaimConfiguration
	// class is whether the object is a DeviceClass, which may say more than a claim.
	class   bool
	deleted bool
}

// The parts of the objects that are read are the same in v1, v1beta2 and v1beta1 of
// the API, so one type serves for all. A claim has devices, a template has them in a spec
// of its own, and a class has the list of parameters alone.
type (
	parameters struct {
		Config []resourceapi.DeviceClaimConfiguration `json:"config"`
	}
	claimSpec struct {
		Devices parameters `json:"devices"`
	}
	object struct {
		Metadata struct {
			DeletionTimestamp *metav1.Time `json:"deletionTimestamp"`
		} `json:"metadata"`
		Spec struct {
			claimSpec
			parameters
			Spec claimSpec `json:"spec"`
		} `json:"spec"`
	}
)

// errOtherResource says that an object is of a kind without parameters.
var errOtherResource = errors.New("holds no parameters for devices")

// readSubject reads the JSON of an object of a resource.
func readSubject(resource string, data []byte) (subject, error) {
	var o object
	err := json.Unmarshal(data, &o)
	s := subject{path: field.NewPath("spec"), deleted: o.Metadata.DeletionTimestamp != nil}
	switch resource {
	case resourceClaims:
		s.path, s.config = s.path.Child("devices", "config"), o.Spec.Devices.Config
	case resourceTemplates:
		s.path, s.config = s.path.Child("spec", "devices", "config"), o.Spec.Spec.Devices.Config
	case deviceClasses:
		s.path, s.config, s.class = s.path.Child("config"), o.Spec.Config, true
	default:
		return subject{}, fmt.Errorf("resource %q %w", resource, errOtherResource)
	}
	return s, err
}

// sameParameters says whether two versions of an object have the same parameters:
// then the newer one is no worse than what is stored already.
func (s subject) sameParameters(old subject) bool { return reflect.DeepEqual(s.config, old.config) }

// validate has an error for each thing that is wrong with the parameters for a driver.
func (s subject) validate(driver string) field.ErrorList {
	return gpurequest.CheckConfigs(driver, s.path, s.config, s.class)
}
