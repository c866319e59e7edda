package workloads

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/plan/catalog"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

const nvidiaGPU = "nvidia.com/gpu"

// devicesOf is roughly how many devices a pod asks for: its claims, and its extended resources.
func devicesOf(spec *corev1.PodSpec) float64 {
	devices := float64(len(spec.ResourceClaims))
	for _, containers := range [][]corev1.Container{spec.InitContainers, spec.Containers} {
		for i := range containers {
			for name, amount := range mergeMaps(containers[i].Resources.Limits, containers[i].Resources.Requests) {
				if gpurequest.IsSize(name) {
					devices++
				} else if strings.Contains(string(name), "/") {
					devices += max(0, amount.AsApproximateFloat64())
				}
			}
		}
	}
	return devices
}

const gpuResources = `(?:nvidia\.com/(?:gpu|gpu\.shared|mig-[0-9][\w.+-]*)|apportion\.dev/(?:gpu|partition)-memory)`

var (
	gpuResourceName = regexp.MustCompile(`^` + gpuResources + `$`)
	// requestInText finds an amount, or a variable for one, in a manifest or a patch inside a string.
	requestInText = regexp.MustCompile(`(` + gpuResources + `)\\?["']?\s*:\s*\\?["']?[1-9{$]|resourceClaim(?:Template)?Name\\?["']?\s*:`)
)

// Fields that name resources without asking for them, fields below which all names are those of
// resources, and fields that name a claim or its class.
var (
	labelFields    = []string{"labels", "matchLabels", "nodeLabels", "nodeSelector", "annotations", "tolerations", "taints"}
	resourceFields = []string{"limits", "requests", "resources"}
	claimFields    = []string{"resourceClaimName", "resourceClaimTemplateName", "deviceClassName"}
)

// Requests are what an object asks for.
type Requests struct {
	// gpus is a resource of NVIDIA's, or a claim.
	gpus string
	// others are names that may be extended resources.
	others []string
}

// First is a request for GPUs or for one of the extended resources, and empty if there is none.
func (r Requests) First(extended map[string]bool) string {
	if i := slices.IndexFunc(r.others, func(name string) bool { return extended[name] }); r.gpus == "" && i >= 0 {
		return r.others[i]
	}
	return r.gpus
}

// Requests searches the whole object. One that has finished has none.
func (o *Object) Requests() (found Requests, _ error) {
	// The kind is unknown, so there is no type to decode into.
	var fields map[string]any
	if err := json.Unmarshal(o.JSON, &fields); err != nil {
		return found, fmt.Errorf("%s: %s: %w", o.Where, o, err)
	}
	status, _ := fields["status"].(map[string]any)
	if phase, _ := status["phase"].(string); phase != "Succeeded" && phase != "Failed" && phase != "Error" {
		delete(fields, "status")
		delete(fields, "metadata")
		found.search(fields, "")
	}
	return found, nil
}

// search looks at the value of a field.
func (r *Requests) search(value any, field string) {
	if r.gpus != "" || slices.Contains(labelFields, field) {
		return
	}
	switch value := value.(type) {
	case string:
		r.searchText(value, field)
	case []any:
		for _, item := range value {
			r.search(item, field)
		}
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(value)) {
			if isAmount(value[key]) {
				inResources := slices.Contains(resourceFields, field)
				r.add(key, inResources && (key == "gpu" || strings.HasPrefix(key, "nvidia.com/")) || key == "gpus" && (inResources || field == "spec"))
			}
			if settings, isObject := value[key].(map[string]any); isObject && key == "gpu" && isAmount(settings["count"]) {
				r.add("a GPU", true)
			}
			r.search(value[key], key)
		}
	}
}

func (r *Requests) searchText(text, field string) {
	if text != "" && slices.Contains(claimFields, field) {
		r.gpus = "a claim"
	} else if match := requestInText.FindStringSubmatch(text); match != nil {
		r.gpus = cmp.Or(match[1], "a claim")
	} else if field == "resourceProfile" && strings.Contains(text, "gpu") {
		r.gpus = "the profile " + text
	} else if field == "instanceType" && slices.ContainsFunc(catalog.Types(), func(t catalog.InstanceType) bool { return t.Name == text && !t.Attached }) {
		r.gpus = "the GPUs of " + text
	} else if field == "name" || strings.HasSuffix(field, "Name") {
		// Some kinds have a resource's name and its amount in two fields.
		r.add(text, field == "deviceName" && strings.HasPrefix(text, "nvidia.com/"))
	}
}

// add takes what may be a resource's name; isGPU says that its place shows it to be a GPU's.
func (r *Requests) add(name string, isGPU bool) {
	if isGPU || gpuResourceName.MatchString(name) || strings.HasPrefix(name, resourceapi.ResourceDeviceClassPrefix) {
		r.gpus = cmp.Or(r.gpus, name)
	} else if strings.Contains(name, "/") {
		r.others = append(r.others, name)
	}
}

// isAmount also holds for a variable that stands for one.
func isAmount(value any) bool {
	switch value := value.(type) {
	case float64:
		return value != 0
	case string:
		return value != "" && value != "0"
	}
	return false
}
