package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestDoctorNamesContainersThatLostTheirMPSDaemon(t *testing.T) {
	event := func(pod string) string {
		return `{"metadata":{"namespace":"team"},"involvedObject":{"namespace":"team","name":"` + pod + `"},"lastTimestamp":"2026-01-01T12:00:00Z"}`
	}
	status := func(container, started string) string {
		return `{"name":"` + container + `","state":{"running":{"startedAt":"2026-01-01T` + started + `Z"}}}`
	}
	const claims = `"resources":{"claims":[{"name":"gpu"}]}`
	kubeconfig := kubeconfigFor(t, map[string]string{
		"/apis/fleet.apportion.dev/v1alpha1/gpunodes": `{"items":[{"metadata":{"name":"n"},"status":{"gpus":2,"stage":"Ready"}}]}`,
		"/api/v1/nodes":  `{"items":[{"metadata":{"name":"n"}}]}`,
		"/api/v1/events": `{"items":[` + event("server") + "," + event("server") + `]}`,
		"/api/v1/namespaces/team/pods/server": `{"metadata":{"namespace":"team","name":"server"},
			"spec":{"nodeName":"n","containers":[{"name":"old",` + claims + `},{"name":"restarted",` + claims + `},{"name":"ended",` + claims + `},{"name":"proxy"},{"name":"count"}]},
			"status":{"extendedResourceClaimStatus":{"requestMappings":[{"containerName":"count"}]},"containerStatuses":[` +
			strings.Join([]string{status("old", "11:00:00"), status("restarted", "12:01:00"), `{"name":"ended"}`, status("proxy", "11:00:00"), status("count", "11:00:00")}, ",") + `]}}`,
	})

	_, report := asPlugin(t, "doctor", "--context", "gpus", "--kubeconfig", kubeconfig)
	got := regexp.MustCompile(`container \w+ of pod \S+`).FindAllString(report, -1)
	if want := []string{"container old of pod team/server", "container count of pod team/server"}; !slices.Equal(got, want) {
		t.Errorf("doctor names %q, want %q:\n%s", got, want, report)
	}
}
