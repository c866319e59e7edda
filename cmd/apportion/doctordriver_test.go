package main

import (
	"strings"
	"testing"
)

func TestDoctorNamesThePermissionThatAMemberLacks(t *testing.T) {
	kubeconfig := kubeconfigFor(t, map[string]string{"/apis/fleet.apportion.dev/v1alpha1/gpunodes": ""})

	code, said := asPlugin(t, "doctor", "--context", "gpus", "--kubeconfig", kubeconfig)
	if code != 1 || !strings.Contains(said, "you may not list gpunodes.fleet.apportion.dev") || strings.Contains(said, "installed") {
		t.Errorf("doctor ends with %d, and says: %s", code, said)
	}
}
