package manifests

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// errOtherLimit is the mistake that no LimitRange can mend.
var errOtherLimit = errors.New("specify only the limit")

// checkRequests returns the first extended resource whose request is not also its limit, which the API
// server rejects (validateResourceRequirements in Kubernetes).
func checkRequests(spec *corev1.PodSpec) error {
	for _, c := range slices.Concat(spec.InitContainers, spec.Containers) {
		for _, name := range slices.Sorted(maps.Keys(c.Resources.Requests)) {
			request := c.Resources.Requests[name]
			switch limit, limited := c.Resources.Limits[name]; {
			case !strings.Contains(string(name), "/") || strings.Contains(string(name), corev1.ResourceDefaultNamespacePrefix):
			case !limited:
				return fmt.Errorf("container %s has %s only under requests: put the amount under limits", c.Name, name)
			case !request.Equal(limit):
				return fmt.Errorf("container %s requests %s of %s, but its limit is %s: %w", c.Name, &request, name, &limit, errOtherLimit)
			}
		}
	}
	return nil
}
