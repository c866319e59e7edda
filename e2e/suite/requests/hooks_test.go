package requests

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/engine"
	authorizationv1 "k8s.io/api/authorization/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/tools/clientcmd"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
)

const chartDir = "../../../deployments/helm/apportion"

// Argo CD runs the pre-upgrade hook before its first sync too, and an installation that has failed
// is uninstalled. The cluster then has none of Apportion's CRDs.
func TestEveryHookPassesWithoutTheCRDs(t *testing.T) {
	dir, err := os.MkdirTemp("/tmp", "hooks") // The path of t.TempDir is too long for a cluster.
	shell.Must(t, err)
	t.Cleanup(func() { shell.Must(t, os.RemoveAll(dir)) })
	central := shell.StartCentral(t, dir)
	client, err := kubernetes.NewForConfig(central.Config)
	shell.Must(t, err)
	shell.Kubectl(t, central, "", "create", "namespace", cluster.DriverNamespace)
	shell.Kubectl(t, central, "", "create", "configmap", "cluster-autoscaler-status", "--namespace=kube-system")

	for _, tool := range []string{"argo", "helm"} {
		for _, choice := range []string{"all", "labeled"} {
			for _, operator := range []bool{false, true} {
				// Each release has its own accounts, so that no hook passes with another's permissions.
				release := fmt.Sprintf("%s-%s-operator-%t", tool, choice, operator)
				t.Run(release, func(t *testing.T) {
					p := plane{TB: t, central: central, client: client}
					values := map[string]any{"claimNamespaces": choice, "operator": map[string]any{"enabled": operator}, "image": map[string]any{"pullPolicy": "Never"}}
					p.runHooks(p.renderHooks(tool, release, values))
				})
			}
		}
	}
}

// renderHooks lets the chart look at the cluster only for Helm. Argo CD renders it without one.
func (p plane) renderHooks(tool, release string, values map[string]any) string {
	chart, err := loader.LoadDir(chartDir)
	p.must(err)
	version, err := common.ParseKubeVersion(p.central.Kubernetes)
	p.must(err)
	capabilities := common.DefaultCapabilities.Copy()
	capabilities.KubeVersion = *version
	all, err := util.ToRenderValues(chart, values, common.ReleaseOptions{Name: release, Namespace: cluster.DriverNamespace}, capabilities)
	p.must(err)

	var renderer engine.Engine
	if tool == "helm" {
		renderer = engine.New(p.central.Config)
	}
	files, err := renderer.RenderWithContext(p.Context(), chart, all)
	p.must(err)
	return files["apportion/templates/hooks.yaml"]
}

// runHooks creates the hooks' accounts, and runs each Job's program on a cluster without the CRDs.
func (p plane) runHooks(manifests string) {
	shell.Kubectl(p.TB, p.central, manifests, "create", "--validate=false", "--filename=-")

	files := p.TempDir()
	var jobs []*batchv1.Job
	for _, document := range strings.Split(manifests, "\n---\n")[1:] {
		object, _, err := scheme.Codecs.UniversalDeserializer().Decode([]byte(document), nil, nil)
		p.must(err)
		switch object := object.(type) {
		case *rbacv1.ClusterRole:
			p.awaitRule(object.ObjectMeta, object.Rules[0])
		case *rbacv1.Role:
			p.awaitRule(object.ObjectMeta, object.Rules[0])
		case *corev1.ConfigMap:
			for name, text := range object.Data {
				p.must(os.WriteFile(filepath.Join(files, name), []byte(text), 0o600))
			}
		case *batchv1.Job:
			jobs = append(jobs, object)
		}
	}
	if len(jobs) < 4 {
		p.Fatalf("%d Jobs, want at least those of an upgrade, a rollback and an uninstall", len(jobs))
	}

	for _, job := range jobs {
		pod := job.Spec.Template.Spec
		p.runHook(pod, files)
		if slices.Contains(pod.Containers[0].Args, "--hook=pre-upgrade") {
			shell.Kubectl(p.TB, p.central, "", "delete", "--filename="+chartDir+"/crds")
		}
	}
}

func hookUser(account string) string {
	return "system:serviceaccount:" + cluster.DriverNamespace + ":" + account
}

// awaitRule waits until the API server has learned of a role, whose account has the same name.
func (p plane) awaitRule(role metav1.ObjectMeta, rule rbacv1.PolicyRule) {
	review := &authorizationv1.SubjectAccessReview{Spec: authorizationv1.SubjectAccessReviewSpec{
		User:               hookUser(role.Name),
		ResourceAttributes: &authorizationv1.ResourceAttributes{Namespace: role.Namespace, Verb: rule.Verbs[0], Group: rule.APIGroups[0], Resource: rule.Resources[0]},
	}}
	p.must(cluster.Eventually(p.Context(), "the role "+role.Name+" applies", func(ctx context.Context) (bool, error) {
		answer, err := p.client.AuthorizationV1().SubjectAccessReviews().Create(ctx, review, metav1.CreateOptions{})
		return err == nil && answer.Status.Allowed, err
	}))
}

// runHook runs a pod's program as the pod's account. The directory files stands in for its ConfigMap.
func (p plane) runHook(pod corev1.PodSpec, files string) {
	config, err := clientcmd.LoadFromFile(p.central.Kubeconfig())
	p.must(err)
	p.must(clientcmd.ResolveLocalPaths(config))
	for _, user := range config.AuthInfos {
		user.Impersonate = hookUser(pod.ServiceAccountName)
	}
	kubeconfig := filepath.Join(files, "kubeconfig")
	p.must(clientcmd.WriteToFile(*config, kubeconfig))

	arguments := []string{"--kubeconfig=" + kubeconfig, "--templates=" + filepath.Join(files, "templates.yaml")}
	for _, argument := range pod.Containers[0].Args {
		arguments = append(arguments, strings.Replace(argument, "/etc/apportion", files, 1))
	}

	program, err := cluster.Program(p.Context(), "apportion-operator")
	p.must(err)
	if output, err := exec.CommandContext(p.Context(), program, arguments...).CombinedOutput(); err != nil {
		p.Fatalf("%s: %v: %s", pod.ServiceAccountName, err, output)
	}
}
