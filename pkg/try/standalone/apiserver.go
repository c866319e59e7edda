package standalone

import (
	"cmp"
	"crypto/rand"
	"crypto/subtle"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	"k8s.io/apimachinery/pkg/version"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
)

// API is as much of an API server as Apportion's programs need: objects in memory, which can be
// written, read, listed and watched. It validates nothing, and all feature gates are on.
type API struct {
	server  *httptest.Server
	ended   chan struct{}
	release atomic.Pointer[version.Info]
	// token keeps the machine's other users out. Only the kubeconfig has it.
	token string

	mu      sync.Mutex
	version int
	// objects are by resource, namespace and name.
	objects map[string]map[types.NamespacedName]stored
	// watchers are by resource.
	watchers map[string][]*watcher
	traffic  Traffic
	// waiting are closed when the pool of a node is complete.
	waiting map[string][]chan struct{}
}

// stored is an object as it is sent; it is encoded when it is written, so that a caller that
// measures does not measure that.
type stored struct {
	object
	data []byte
}

// StartAPI serves on a free port of the loopback interface. Stop must be called.
func StartAPI() *API {
	a := &API{
		version: 1, token: rand.Text(), ended: make(chan struct{}),
		objects: map[string]map[types.NamespacedName]stored{}, watchers: map[string][]*watcher{}, traffic: Traffic{},
		waiting: map[string][]chan struct{}{},
	}
	a.release.Store(&version.Info{Major: "1", Minor: "37", GitVersion: "v1.37.2"})
	// One connection for all calls at once, as to a real server.
	a.server = httptest.NewUnstartedServer(a)
	a.server.EnableHTTP2 = true
	// A client that ends during its handshake would have a line printed in the middle of make try's tables.
	a.server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	a.server.StartTLS()
	return a
}

// SetVersion changes the release of Kubernetes that the server reports.
func (a *API) SetVersion(release version.Info) { a.release.Store(&release) }

// kubeconfig has the server's token.
func (a *API) kubeconfig() ([]byte, error) {
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.server.Certificate().Raw})
	return clientcmd.Write(clientcmdapi.Config{
		Clusters:       map[string]*clientcmdapi.Cluster{"c": {Server: a.server.URL, CertificateAuthorityData: authority}},
		Contexts:       map[string]*clientcmdapi.Context{"c": {Cluster: "c", AuthInfo: "c"}},
		AuthInfos:      map[string]*clientcmdapi.AuthInfo{"c": {Token: a.token}},
		CurrentContext: "c",
	})
}

// Stop ends the server.
func (a *API) Stop() {
	close(a.ended)
	a.server.CloseClientConnections()
	a.server.Close()
}

var paths = request.RequestInfoFactory{APIPrefixes: sets.NewString("api", "apis"), GrouplessAPIPrefixes: sets.NewString("api")}

// ServeHTTP answers a request and counts it.
func (a *API) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if subtle.ConstantTimeCompare([]byte(r.Header.Get("Authorization")), []byte("Bearer "+a.token)) != 1 {
		refuse(w, apierrors.NewUnauthorized("use the kubeconfig of this stand-in API server"))
		return
	}

	info, err := paths.NewRequestInfo(r)
	if err != nil {
		refuse(w, apierrors.NewBadRequest(err.Error()))
		return
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		refuse(w, apierrors.NewBadRequest(err.Error()))
		return
	}
	dryRun := slices.Contains(r.URL.Query()["dryRun"], metav1.DryRunAll)
	kind := kindOf(r.UserAgent(), info, dryRun)
	a.count(kind, Amount{Requests: 1, Bytes: len(body)})
	if info.Path == "/version" {
		_ = json.NewEncoder(w).Encode(a.release.Load()) // The client sees it if that fails.
		return
	}
	if info.Resource == "pods" && info.Subresource == "proxy" {
		proxyMetrics(w, r, info.Name)
		return
	}
	if _, known := kinds[info.Resource]; !known {
		refuse(w, apierrors.NewNotFound(schema.GroupResource{Group: info.APIGroup, Resource: info.Resource}, info.Name))
		return
	}
	chosen, err := newSelector(info, r.URL.Query())
	if err != nil {
		refuse(w, apierrors.NewBadRequest(err.Error()))
		return
	}
	if info.Verb == "watch" {
		a.count(kind, Amount{Open: 1})
		defer a.count(kind, Amount{Open: -1})
		a.watch(w, r, info.Resource, chosen)
		return
	}
	var data []byte
	if info.Verb == "list" {
		data, err = a.list(info.Resource, chosen)
	} else {
		data, err = a.answer(info, r.Header.Get("Content-Type"), body, dryRun)
	}
	if err != nil {
		refuse(w, err)
		return
	}
	w.Header().Set("Content-Type", mediaType(kinds[info.Resource]))
	_, _ = w.Write(data)
}

// proxyMetrics answers for an exporter's pod, whose process listens on the loopback interface.
func proxyMetrics(w http.ResponseWriter, r *http.Request, target string) {
	_, _, port, _ := utilnet.SplitSchemeNamePort(target)
	proxy := httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL = &url.URL{Scheme: "http", Host: net.JoinHostPort("127.0.0.1", port), Path: "/metrics"}
			r.Out.Header.Del("Authorization")
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) { refuse(w, err) },
	}
	proxy.ServeHTTP(w, r)
}

// refuse answers with an error as the client library knows it.
func refuse(w http.ResponseWriter, err error) {
	var status apierrors.APIStatus
	if !errors.As(err, &status) {
		status = apierrors.NewInternalError(err)
	}
	s := status.Status()
	s.Kind, s.APIVersion = "Status", "v1"
	w.Header().Set("Content-Type", runtime.ContentTypeJSON)
	w.WriteHeader(int(s.Code))
	_ = json.NewEncoder(w).Encode(s)
}

// answer does all but list and watch.
func (a *API) answer(info *request.RequestInfo, contentType string, body []byte, dryRun bool) ([]byte, error) {
	name := types.NamespacedName{Namespace: info.Namespace, Name: info.Name}
	switch info.Verb {
	case "create", "update":
		decoded, _, err := codecs.UniversalDeserializer().Decode(body, nil, nil)
		o, ok := decoded.(object)
		if err != nil || !ok {
			return nil, apierrors.NewBadRequest(fmt.Sprintf("not an object: %v", err))
		}
		if dryRun {
			return encode(o) // All of it would be kept.
		}
		return a.put(info.Resource, o)
	case "delete":
		a.drop(info.Resource, name)
		return encode(&metav1.Status{Kind: "Status", APIVersion: "v1", Status: metav1.StatusSuccess})
	}
	a.mu.Lock()
	is, there := a.objects[info.Resource][name]
	a.mu.Unlock()
	switch {
	case !there:
		return nil, apierrors.NewNotFound(schema.GroupResource{Group: info.APIGroup, Resource: info.Resource}, info.Name)
	case info.Verb == "patch" && contentType == string(types.StrategicMergePatchType):
		return a.patch(info.Resource, is.object, body)
	case info.Verb == "patch" && info.Resource == "nodes":
		// The labels are there afterwards, though no manager is noted for them.
		return a.patch(info.Resource, is.object, body)
	case info.Verb == "patch" && info.Resource == "resourceclaims":
		// This replaces all of status.devices, as applying does while there is only one driver.
		return a.patch(info.Resource, is.object, body)
	}
	return is.data, nil // Nobody reads what else is applied.
}

func (a *API) patch(resource string, is object, patch []byte) ([]byte, error) {
	before, err := json.Marshal(is)
	if err != nil {
		return nil, err
	}
	after, err := strategicpatch.StrategicMergePatch(before, patch, is)
	if err != nil {
		return nil, apierrors.NewBadRequest(err.Error())
	}
	decoded, _, err := codecs.UniversalDeserializer().Decode(after, nil, nil)
	if err != nil {
		return nil, apierrors.NewBadRequest(err.Error())
	}
	return a.put(resource, decoded.(object))
}

// Write creates or replaces objects, which the caller must not change afterwards.
func Write[T object](a *API, objects ...T) error {
	for _, o := range objects {
		known, _, err := scheme.ObjectKinds(o)
		if err != nil {
			return err
		}
		if _, err := a.put(resourceOf(known[0]), o); err != nil {
			return fmt.Errorf("write %s %s: %w", known[0].Kind, o.GetName(), err)
		}
	}
	return nil
}

// put writes an object and returns it as it is sent.
func (a *API) put(resource string, o object) ([]byte, error) {
	o.GetObjectKind().SetGroupVersionKind(kinds[resource])
	a.mu.Lock()
	defer a.mu.Unlock()
	a.version++
	if o.GetName() == "" {
		o.SetName(fmt.Sprintf("%s%d", o.GetGenerateName(), a.version))
	}
	if o.GetUID() == "" {
		o.SetUID(types.UID(o.GetName()))
	}
	o.SetResourceVersion(strconv.Itoa(a.version))
	data, err := encode(o)
	if err != nil {
		return nil, err
	}
	name, event := types.NamespacedName{Namespace: o.GetNamespace(), Name: o.GetName()}, watch.Added
	if a.objects[resource] == nil {
		a.objects[resource] = map[types.NamespacedName]stored{}
	}
	if _, there := a.objects[resource][name]; there {
		event = watch.Modified
	}
	a.objects[resource][name] = stored{o, data}
	a.say(resource, event, o)
	a.tell()
	return data, nil
}

func (a *API) drop(resource string, name types.NamespacedName) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if o, there := a.objects[resource][name]; there {
		delete(a.objects[resource], name)
		a.say(resource, watch.Deleted, o.object)
	}
}

func (a *API) list(resource string, chosen selector) ([]byte, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	kind := kinds[resource]
	list, err := scheme.New(kind.GroupVersion().WithKind(kind.Kind + "List"))
	if err != nil {
		return nil, err
	}
	var items []runtime.Object
	for _, o := range a.inOrder(resource, chosen) {
		items = append(items, o)
	}
	list.GetObjectKind().SetGroupVersionKind(kind.GroupVersion().WithKind(kind.Kind + "List"))
	if err := meta.SetList(list, items); err != nil {
		return nil, err
	}
	list.(metav1.ListInterface).SetResourceVersion(strconv.Itoa(a.version))
	return encode(list)
}

// inOrder lists the objects of a resource by name, which for slices is the order of
// publishing. The caller holds the lock.
func (a *API) inOrder(resource string, chosen selector) []object {
	var all []object
	for _, o := range a.objects[resource] {
		if chosen(o.object) {
			all = append(all, o.object)
		}
	}
	slices.SortFunc(all, func(a, b object) int {
		return cmp.Or(strings.Compare(a.GetNamespace(), b.GetNamespace()), strings.Compare(a.GetName(), b.GetName()))
	})
	return all
}
