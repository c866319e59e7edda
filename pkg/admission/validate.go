package admission

import (
	"errors"
	"fmt"
	"reflect"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilerrors "k8s.io/apimachinery/pkg/util/errors"
	"k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"apportion.dev/apportion/api/resource"
	"apportion.dev/apportion/api/resource/nvidiav1beta1"
	"apportion.dev/apportion/api/resource/v1alpha1"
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

// validate checks all parameters of a subject that are for a driver. There is an error for each
// thing that is wrong, with its path in the object. Parameters that are valid individually are
// valid together, since those for another kind of device are skipped.
func (s subject) validate(driver string) field.ErrorList {
	var errs field.ErrorList
	for i, entry := range s.config {
		if entry.Opaque == nil || entry.Opaque.Driver != driver {
			continue
		}
		if err := s.check(driver, entry.Opaque.Parameters.Raw); err != nil {
			errs = append(errs, below(s.path.Index(i).Child("opaque", "parameters"), err)...)
		}
	}
	return errs
}

// check reads and checks one driver's parameters.
func (s subject) check(driver string, parameters []byte) error {
	if len(parameters) > resourceapi.OpaqueParametersMaxLength {
		return field.TooLong(nil, "", resourceapi.OpaqueParametersMaxLength)
	}
	if nvidiav1beta1.IsVFIO(parameters) {
		_, err := nvidiav1beta1.DecodeVFIO(parameters)
		return err
	}
	config, err := resource.DecodeFor(driver, parameters)
	if err != nil {
		return err
	}
	if err := config.Validate().ToAggregate(); err != nil || s.class {
		return err
	}
	return v1alpha1.ValidateForClaim(config).ToAggregate()
}

// below turns an error about parameters into errors with paths in the object that
// holds them.
func below(path *field.Path, err error) field.ErrorList {
	var errs field.ErrorList
	var aggregate utilerrors.Aggregate
	if errors.As(err, &aggregate) {
		for _, one := range aggregate.Errors() {
			errs = append(errs, below(path, one)...)
		}
		return errs
	}
	var at *field.Error
	if errors.As(err, &at) {
		moved := *at
		moved.Field = join(path.String(), at.Field)
		return field.ErrorList{&moved}
	}
	return field.ErrorList{field.Invalid(path, field.OmitValueType{}, strings.ReplaceAll(err.Error(), "\n", "; "))}
}

// join appends a relative path, which may be empty.
func join(path, rest string) string {
	if rest == "" || rest == "<nil>" { // how a nil path is written
		return path
	}
	return path + "." + rest
}
