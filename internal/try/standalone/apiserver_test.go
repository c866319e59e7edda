package standalone

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
)

func TestOnlyTheKubeconfigCanWrite(t *testing.T) {
	api := StartAPI()
	defer api.Stop()
	kubeconfig, err := api.kubeconfig()
	if err != nil {
		t.Fatal(err)
	}
	config, err := clientcmd.RESTConfigFromKubeConfig(kubeconfig)
	if err != nil {
		t.Fatal(err)
	}

	for token, allowed := range map[string]bool{config.BearerToken: true, "": false, "guessed": false} {
		config.BearerToken = token
		_, err := kubernetes.NewForConfigOrDie(config).CoreV1().Nodes().Create(t.Context(), &corev1.Node{}, metav1.CreateOptions{})
		if (allowed && err != nil) || (!allowed && !apierrors.IsUnauthorized(err)) {
			t.Errorf("with the token %q: got %v", token, err)
		}
	}
}
