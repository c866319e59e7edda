package lifecycle

import (
	"testing"

	"helm.sh/helm/v4/pkg/action"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/cli"
	"helm.sh/helm/v4/pkg/kube"
	"helm.sh/helm/v4/pkg/strvals"

	"apportion.dev/apportion/e2e/cluster"
)

// flux does what helm-controller does: it calls Helm's library under its own field manager, applies
// on the server, and waits by kstatus.
type flux struct {
	chart     string
	config    *action.Configuration
	installed bool
}

func newFlux(t *testing.T, r *release) *flux {
	t.Helper()
	t.Setenv("NO_PROXY", "*")
	kube.ManagedFieldsManager = "helm-controller"
	environment := cli.New()
	environment.KubeConfig = r.cluster.Kubeconfig()
	environment.SetNamespace(namespace)
	f := &flux{chart: r.charts[current], config: action.NewConfiguration()}
	must(t, f.config.Init(environment.RESTClientGetter(), namespace, "secret"))
	return f
}

func (f *flux) sync(t *testing.T, values ...string) {
	t.Helper()
	t.Log("sync", values)
	chart, err := loader.Load(f.chart)
	must(t, err)
	parsed, err := strvals.Parse(settings(values))
	must(t, err)
	if f.installed {
		upgrade := action.NewUpgrade(f.config)
		upgrade.Namespace, upgrade.WaitStrategy, upgrade.Timeout, upgrade.ResetValues = namespace, kube.StatusWatcherStrategy, cluster.Patience, true
		_, err = upgrade.RunWithContext(t.Context(), cluster.DriverRelease, chart, parsed)
	} else {
		install := action.NewInstall(f.config)
		install.ReleaseName, install.Namespace, install.WaitStrategy, install.Timeout = cluster.DriverRelease, namespace, kube.StatusWatcherStrategy, cluster.Patience
		_, err = install.RunWithContext(t.Context(), chart, parsed)
	}
	must(t, err)
	f.installed = true
}

func (f *flux) remove(t *testing.T) {
	t.Helper()
	uninstall := action.NewUninstall(f.config)
	uninstall.WaitStrategy, uninstall.Timeout = kube.StatusWatcherStrategy, cluster.Patience
	_, err := uninstall.Run(cluster.DriverRelease)
	must(t, err)
}
