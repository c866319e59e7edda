package operator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"syscall"
	"testing"

	"apportion.dev/apportion/e2e/cluster"
)

func fetch(address string) ([]byte, error) {
	response, err := http.Get("http://" + address)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, text)
	}
	return text, errors.Join(err, response.Body.Close())
}

func (r *rig) wantServed(address, want string) {
	r.Helper()
	r.must(cluster.Eventually(r.Context(), address+" has "+want, func(context.Context) (bool, error) {
		text, err := fetch(address)
		return err == nil && strings.Contains(string(text), want), err
	}))
}

func TestASecondOperatorStandsByAndKeepsANewerCRD(t *testing.T) {
	const (
		secondMetrics = "127.0.0.1:19404"
		crd           = "crd/gpunodes.fleet.apportion.dev"
		oneReady      = `apportion_operator_nodes{stage="Ready"} 1`
	)
	r := newRig(t, 1)
	r.wantServed(metricsAddress+"/metrics", oneReady)
	r.kubectl("", "annotate", "--overwrite", crd, "apportion.dev/crd-revision=1000")
	r.kubectl("", "patch", crd, "--type=json", "-p", "[{op: replace, path: /spec/versions/0/additionalPrinterColumns/6/name, value: Newer}]")

	r.start(r.log+".second", "--health-address="+healthAddress, "--metrics-address="+secondMetrics)
	r.wantServed(healthAddress+"/readyz", "ok")
	r.wantServed(healthAddress+"/healthz", "ok")
	r.want(crd+" {..additionalPrinterColumns[6].name}", "Newer")
	r.kubectl("", "delete", "pod/n0-plugin")
	r.wantServed(metricsAddress+"/metrics", `apportion_operator_fleet_condition{reason="NodeNotReady",type="Degraded"} 1`)
	if text, err := fetch(secondMetrics + "/metrics"); err != nil || strings.Contains(string(text), "apportion_operator_nodes") {
		t.Errorf("the second operator has reconciled without the Lease, or has no metrics: %v", err)
	}

	holder := []string{"get", "lease/apportion-operator", "-o=jsonpath={.spec.holderIdentity}"}
	before := r.kubectl("", holder...)
	r.must(r.operator.Stop(syscall.SIGTERM))
	if r.kubectl("", holder...) == before {
		t.Error("the operator has stopped without releasing its Lease")
	}
	r.addPod("n0", "kubelet-plugin", "plugin")
	r.wantServed(secondMetrics+"/metrics", oneReady)
}
