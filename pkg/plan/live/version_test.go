package live

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"

	"k8s.io/apimachinery/pkg/version"
	"k8s.io/apimachinery/pkg/watch"
	fakediscovery "k8s.io/client-go/discovery/fake"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
)

func TestReadHasTheServersVersion(t *testing.T) {
	for reported, want := range map[string]string{"v1.38.1-eks-2d9a1": "v1.38.1-eks-2d9a1", "v0.0.0-master+$Format:%H$": "", "": ""} {
		client := fake.NewSimpleClientset()
		client.Discovery().(*fakediscovery.FakeDiscovery).FakedServerVersion = &version.Info{GitVersion: reported}
		objects, err := Read(t.Context(), client)
		if err != nil || objects.KubernetesVersion != want {
			t.Errorf("a server of version %q: %+v, %v; want version %q", reported, objects, err, want)
		}
	}
}

func TestCacheFollowsAnUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, watches, changed := fake.NewSimpleClientset(), make(chan *watch.FakeWatcher), make(chan string, 10)
		server := client.Discovery().(*fakediscovery.FakeDiscovery)
		server.FakedServerVersion = &version.Info{GitVersion: "v1.37.2"}
		client.PrependWatchReactor("resourceclaims", func(clienttesting.Action) (bool, watch.Interface, error) {
			w := watch.NewFake()
			go func() { watches <- w }()
			return true, w, nil
		})
		c, err := NewCache(t.Context(), client, func(part string) { changed <- part })
		if err != nil {
			t.Fatal(err)
		}
		err = c.Run(t.Context(), func(context.Context) error {
			first := <-watches
			versions := []string{objectsOf(t, c).KubernetesVersion}
			server.FakedServerVersion = &version.Info{GitVersion: "v1.38.0"}
			first.Stop()
			<-watches
			versions = append(versions, objectsOf(t, c, <-changed).KubernetesVersion)
			if want := []string{"v1.37.2", "v1.38.0"}; !slices.Equal(versions, want) {
				t.Errorf("versions before and after the upgrade: %q, want %q", versions, want)
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}
