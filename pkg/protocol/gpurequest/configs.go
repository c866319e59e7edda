package gpurequest

import (
	"errors"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	utilerrors "k8s.io/apimachinery/pkg/util/errors"
	"k8s.io/apimachinery/pkg/util/validation/field"

	configapi "apportion.dev/apportion/api/resource"
	"apportion.dev/apportion/api/resource/nvidiav1beta1"
	"apportion.dev/apportion/api/resource/v1alpha1"
)

// CheckConfigs checks the parameters for a driver in a claim or a template, or in a class, which may say
// more. There is an error for each thing that is wrong, below the path of the list. Parameters that are valid individually are
// valid together, since those for another kind of device are skipped.
func CheckConfigs(driver string, path *field.Path, configs []resourceapi.DeviceClaimConfiguration, ofClass bool) field.ErrorList {
	var errs field.ErrorList
	for i, entry := range configs {
		if entry.Opaque == nil || entry.Opaque.Driver != driver {
			continue
		}
		if err := checkParameters(driver, entry.Opaque.Parameters.Raw, ofClass); err != nil {
			errs = append(errs, below(path.Index(i).Child("opaque", "parameters"), err)...)
		}
	}
	return errs
}

// checkParameters reads and checks one driver's parameters.
func checkParameters(driver string, parameters []byte, ofClass bool) error {
	if len(parameters) > resourceapi.OpaqueParametersMaxLength {
		return field.TooLong(nil, "", resourceapi.OpaqueParametersMaxLength)
	}
	if nvidiav1beta1.IsVFIO(parameters) {
		_, err := nvidiav1beta1.DecodeVFIO(parameters)
		return err
	}
	config, err := configapi.DecodeFor(driver, parameters)
	if err != nil {
		return err
	}
	if err := config.Validate().ToAggregate(); err != nil || ofClass {
		return err
	}
	return v1alpha1.ValidateForClaim(config).ToAggregate()
}

// below turns an error about parameters into errors with paths in the object that
// holds them.
func below(path *field.Path, err error) field.ErrorList {
	var errs field.ErrorList
	if aggregate, is := errors.AsType[utilerrors.Aggregate](err); is {
		for _, one := range aggregate.Errors() {
			errs = append(errs, below(path, one)...)
		}
		return errs
	}
	if at, is := errors.AsType[*field.Error](err); is {
		moved := *at
		moved.Field = joinPaths(path.String(), at.Field)
		return field.ErrorList{&moved}
	}
	return field.ErrorList{field.Invalid(path, field.OmitValueType{}, strings.ReplaceAll(err.Error(), "\n", "; "))}
}

// joinPaths appends a relative path, which may be empty.
func joinPaths(path, rest string) string {
	if rest == "" || rest == "<nil>" { // how a nil path is written
		return path
	}
	return path + "." + rest
}
