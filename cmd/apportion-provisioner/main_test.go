package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"apportion.dev/apportion/cmd/internal/servicetest"
	"apportion.dev/apportion/pkg/plan/simulate"
)

func TestFlagsReachTheDevicesOfNewNodes(t *testing.T) {
	o := &options{}
	servicetest.Parse(t, o, []string{"--instance-types=", "--driver-version=580.95.5", "--sharing-replicas=7", "--no-partitions"}, nil)
	if err := o.Complete(t.Context()); err != nil {
		t.Fatal(err)
	}

	types := o.controller.InstanceTypes
	i := slices.IndexFunc(types, func(it *simulate.InstanceType) bool { return it.Name == "g6.xlarge" })
	if i < 0 {
		t.Fatal("the catalog is not used")
	}
	devices, err := json.Marshal(types[i].Templates)
	for _, want := range []string{`"580.95.5"`, `"replicas":{"int":7}`} {
		if !strings.Contains(string(devices), want) {
			t.Errorf("want %s in %s (%v)", want, devices, err)
		}
	}
}

func TestPausesAreStoredInTheContextsNamespaceByDefault(t *testing.T) {
	withoutKarpenter := httptest.NewServer(http.NotFoundHandler())
	defer withoutKarpenter.Close()
	o := &options{kubeconfig: filepath.Join(t.TempDir(), "kubeconfig")}
	const config = "{clusters: [{name: c, cluster: {server: %q}}], contexts: [{name: c, context: {cluster: c, namespace: gpus}}], current-context: c}"
	if err := os.WriteFile(o.kubeconfig, fmt.Appendf(nil, config, withoutKarpenter.URL), 0o600); err != nil {
		t.Fatal(err)
	}

	if err := o.Run(t.Context()); !strings.Contains(fmt.Sprint(err), "needs Karpenter") || o.controller.StateNamespace != "gpus" {
		t.Errorf("the namespace is %q, and the error is %v", o.controller.StateNamespace, err)
	}
}
