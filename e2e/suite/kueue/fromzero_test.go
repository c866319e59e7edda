package kueue

import (
	"fmt"
	"os"
	"testing"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/webhook"
	"apportion.dev/apportion/e2e/kwok"
)

func TestADeploymentGetsItsFirstNodeFromTheProvisioner(t *testing.T) {
	if testing.Short() {
		t.Skip("needs minutes to build Kueue; make e2e-long runs it")
	}
	k := kwok.New(t)
	r := rig{T: t, central: k.Central, client: k.Client}
	must(t, k.Central.StartControllers("deployment-controller"))
	webhook.Start(t, k.Central, string(documented(t, "change.yaml")))
	must(t, k.Central.StartKueue(t.Context(), cluster.Options{Log: os.Stderr}, documented(t, "kueue-configuration.yaml")))
	k.NewSpace("zero")
	k.StartProvisioner(kwok.Direct)

	r.apply(ofDemo(t, "queues.yaml"))
	r.apply(ofDemo(t, "sample.yaml"))
	r.apply(fmt.Appendf(nil, deployment, 2))

	r.says(`^\S+ \S+$`, "get pods -l app=serve -o jsonpath={..nodeName}")
	r.says("^20Gi$", `get clusterqueue team -o jsonpath={.status.flavorsUsage[0].resources[?(@.name=="`+shareMemory+`")].total}`)
}
