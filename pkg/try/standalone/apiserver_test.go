package standalone

import (
	"errors"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

func serve(t *testing.T) (*API, *rest.Config) {
	t.Helper()
	api := StartAPI()
	t.Cleanup(api.Stop)

	kubeconfig, err := api.kubeconfig()
	if err != nil {
		t.Fatal(err)
	}
	config, err := clientcmd.RESTConfigFromKubeConfig(kubeconfig)
	if err != nil {
		t.Fatal(err)
	}
	return api, config
}

func TestOnlyTheKubeconfigCanWrite(t *testing.T) {
	_, config := serve(t)

	for token, allowed := range map[string]bool{config.BearerToken: true, "": false, "guessed": false} {
		config.BearerToken = token
		_, err := kubernetes.NewForConfigOrDie(config).CoreV1().Nodes().Create(t.Context(), &corev1.Node{}, metav1.CreateOptions{})
		if (allowed && err != nil) || (!allowed && !apierrors.IsUnauthorized(err)) {
			t.Errorf("with the token %q: got %v", token, err)
		}
	}
}

func TestAClientFollowsThePodsOfItsNode(t *testing.T) {
	api, config := serve(t)
	pods := kubernetes.NewForConfigOrDie(config).CoreV1().Pods("team")
	on := func(node string) *corev1.Pod {
		return &corev1.Pod{Namespace: "team", Name: "on-" + node, Spec: corev1.PodSpec{NodeName: node}}
	}
	foreign := on("a")
	foreign.Namespace = "other"
	if err := Write(api, on("b"), on("a"), foreign); err != nil {
		t.Fatal(err)
	}

	options := metav1.ListOptions{FieldSelector: "spec.nodeName=a", TimeoutSeconds: new(int64(30))}
	list, err := pods.List(t.Context(), options)
	if err != nil || len(list.Items) != 1 || list.Items[0].Name != "on-a" {
		t.Fatalf("got %v, %v", list, err)
	}
	options.ResourceVersion = list.ResourceVersion
	changes, err := pods.Watch(t.Context(), options)
	if err != nil {
		t.Fatal(err)
	}
	defer changes.Stop()

	for _, name := range []string{"on-b", "on-a"} {
		_, err := pods.Patch(t.Context(), name, types.StrategicMergePatchType, []byte(`{"metadata":{"labels":{"app":"new"}}}`), metav1.PatchOptions{})
		if err := errors.Join(err, pods.Delete(t.Context(), name, metav1.DeleteOptions{})); err != nil {
			t.Fatal(err)
		}
	}

	for _, want := range []watch.EventType{watch.Modified, watch.Deleted} {
		got := <-changes.ResultChan()
		if pod, is := got.Object.(*corev1.Pod); !is || got.Type != want || pod.Name != "on-a" || pod.Labels["app"] != "new" {
			t.Fatalf("got %v, want %s of the patched pod", got, want)
		}
	}
}
