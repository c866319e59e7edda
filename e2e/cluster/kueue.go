package cluster

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	certutil "k8s.io/client-go/util/cert"
	"k8s.io/client-go/util/keyutil"
	"k8s.io/kubernetes/cmd/kubeadm/app/apis/kubeadm"
	"k8s.io/kubernetes/cmd/kubeadm/app/util/pkiutil"
	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/build/image"
)

// Kueue's module, and the names under which it looks for its own objects.
const (
	kueueModule    = "sigs.k8s.io/kueue"
	kueueVersion   = "v0.19.2"
	kueueNamespace = "kueue-system"
	kueueSecret    = "kueue-webhook-server-cert"
	kueueService   = "kueue-webhook-service." + kueueNamespace + ".svc"
)

// kueueTool is Kueue with its own dependencies, which are not those of the cluster's Kubernetes. To
// save time, they are not optimized, and Kueue's own tag leaves out a simulator that is off by default.
func kueueTool() tool {
	const quickly = "=-N -l -dwarf=false"
	return tool{
		name: "kueue", what: "Kueue " + kueueVersion + " (some minutes)", pkg: kueueModule + "/cmd/kueue@" + kueueVersion,
		flags: []string{"-tags", "exclude_scheduler_library," + image.BuildTag, "-gcflags=k8s.io/..." + quickly, "-gcflags=sigs.k8s.io/..." + quickly},
	}
}

// StartKueue builds Kueue if it is missing, installs the CRDs and webhooks of its module, and
// returns when it is ready to manage Jobs. configuration is Kueue's Configuration as YAML, to which
// addresses on loopback are added. It uses the options SourceDir, BinDir and Log.
func (c *Central) StartKueue(ctx context.Context, o Options, configuration []byte) (err error) {
	if o, err = o.withDefaults(); err != nil {
		return err
	}
	program := kueueTool()
	if err := (&builder{source: o.SourceDir, bin: o.BinDir, log: o.Log}).tool(ctx, program); err != nil {
		return err
	}
	module, err := moduleDir(ctx, kueueModule+"@"+kueueVersion)
	if err != nil {
		return err
	}
	ports, err := freePorts(2)
	if err != nil {
		return err
	}
	k := kueueInstallation{components: filepath.Join(module, "config", "components"), dir: c.file("kueue"), webhook: ports[0], health: ports[1]}
	objects, err := k.objects()
	if err != nil {
		return fmt.Errorf("install Kueue: %w", err)
	}
	if _, err := c.RunKubectl(ctx, objects, "create", "--validate=false", "-f", "-"); err != nil {
		return err
	}
	if _, err := c.RunKubectl(ctx, nil, "wait", "--for=condition=Established", "--timeout="+Patience.String(), "crd", "--all"); err != nil {
		return err
	}
	path, err := k.writeConfiguration(configuration)
	if err != nil {
		return fmt.Errorf("write Kueue's configuration: %w", err)
	}
	if err := c.start(program.name, filepath.Join(o.BinDir, program.name), "--kubeconfig="+c.Kubeconfig(), "--config="+path); err != nil {
		return err
	}
	return c.ready(ctx, k.ready)
}

// moduleDir returns the directory of a version of a module, which is downloaded if it is missing.
func moduleDir(ctx context.Context, module string) (string, error) {
	cmd := exec.CommandContext(ctx, "go", "mod", "download", "-json", module)
	cmd.Dir = os.TempDir() // outside our modules, whose go.sum it could change
	text, err := output(cmd)
	if err != nil {
		return "", fmt.Errorf("%w%s", err, text)
	}
	var downloaded struct{ Dir string }
	if err := json.Unmarshal(text, &downloaded); err != nil {
		return "", fmt.Errorf("find the module %s: %w", module, err)
	}
	return downloaded.Dir, nil
}

// kueueInstallation adapts Kueue's manifests to a process on loopback.
type kueueInstallation struct {
	// components has the manifests; dir is for the certificates and the configuration.
	components, dir string
	// webhook and health are addresses.
	webhook, health string
}

// objects returns all that Kueue needs in the API server as a List, and writes its certificates.
func (k kueueInstallation) objects() ([]byte, error) {
	files, err := k.writeCertificates()
	if err != nil {
		return nil, err
	}
	crds, err := k.crds(files["ca.crt"])
	if err != nil {
		return nil, err
	}
	webhooks, err := k.webhooks(files["ca.crt"])
	if err != nil {
		return nil, err
	}
	own := []any{
		corev1.Namespace{APIVersion: "v1", Kind: "Namespace", Name: kueueNamespace},
		corev1.Secret{APIVersion: "v1", Kind: "Secret", Namespace: kueueNamespace, Name: kueueSecret, Data: files},
	}
	return json.Marshal(map[string]any{"apiVersion": "v1", "kind": "List", "items": slices.Concat(own, crds, webhooks)})
}

// writeCertificates returns the files of Kueue's Secret, and writes them where a pod would have them
// mounted. Kueue keeps certificates that are valid for its Service; its own would lack the address.
func (k kueueInstallation) writeCertificates() (map[string][]byte, error) {
	const kind = kubeadm.EncryptionAlgorithmRSA2048 // Kueue reads no other key of an authority.
	ca, caKey, err := pkiutil.NewCertificateAuthority(&pkiutil.CertConfig{CommonName: "kueue-ca", EncryptionAlgorithm: kind})
	if err != nil {
		return nil, err
	}
	server, serverKey, err := pkiutil.NewCertAndKey(ca, caKey, &pkiutil.CertConfig{EncryptionAlgorithm: kind,
		CommonName: kueueService, Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		AltNames: certutil.AltNames{DNSNames: []string{kueueService}, IPs: []net.IP{net.IPv4(127, 0, 0, 1)}}})
	if err != nil {
		return nil, err
	}
	caPEM, caErr := keyutil.MarshalPrivateKeyToPEM(caKey)
	serverPEM, serverErr := keyutil.MarshalPrivateKeyToPEM(serverKey)
	files := map[string][]byte{"ca.crt": pkiutil.EncodeCertPEM(ca), "ca.key": caPEM, "tls.crt": pkiutil.EncodeCertPEM(server), "tls.key": serverPEM}
	errs := []error{caErr, serverErr, os.MkdirAll(k.dir, 0o700)}
	for name, data := range files {
		errs = append(errs, os.WriteFile(filepath.Join(k.dir, name), data, 0o600))
	}
	return files, errors.Join(errs...)
}

// crds returns Kueue's CRDs with only their stored versions, so that nothing is converted before
// Kueue runs. It does not start unless they name its conversion webhook all the same.
func (k kueueInstallation) crds(ca []byte) ([]any, error) {
	dir := filepath.Join(k.components, "crd", "bases")
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var crds []any
	for _, entry := range entries {
		text, err := os.ReadFile(filepath.Join(dir, entry.Name()))
		if err != nil {
			return nil, err
		}
		var crd apiextensionsv1.CustomResourceDefinition
		if err := yaml.Unmarshal(text, &crd); err != nil {
			return nil, fmt.Errorf("read %s: %w", entry.Name(), err)
		}
		crd.Spec.Versions = slices.DeleteFunc(crd.Spec.Versions, func(v apiextensionsv1.CustomResourceDefinitionVersion) bool { return !v.Storage })
		crd.Spec.Conversion = &apiextensionsv1.CustomResourceConversion{Strategy: apiextensionsv1.WebhookConverter, Webhook: &apiextensionsv1.WebhookConversion{
			ClientConfig: &apiextensionsv1.WebhookClientConfig{URL: new("https://" + k.webhook + "/convert"), CABundle: ca}, ConversionReviewVersions: []string{"v1"},
		}}
		crds = append(crds, crd)
	}
	return crds, nil
}

// webhooks returns Kueue's two webhook configurations, for its own kinds, Jobs, Deployments and pods.
func (k kueueInstallation) webhooks(ca []byte) ([]any, error) {
	text, err := os.ReadFile(filepath.Join(k.components, "webhook", "manifests.yaml"))
	if err != nil {
		return nil, err
	}
	var configurations []any
	for document := range strings.SplitSeq(strings.TrimPrefix(string(text), "---\n"), "\n---\n") {
		// This type has all fields of a validating configuration too, and keeps the kind.
		var configuration admissionv1.MutatingWebhookConfiguration
		if err := yaml.Unmarshal([]byte(document), &configuration); err != nil {
			return nil, fmt.Errorf("read the webhooks: %w", err)
		}
		configuration.Name = "kueue-" + configuration.Name
		configuration.Webhooks = slices.DeleteFunc(configuration.Webhooks, func(w admissionv1.MutatingWebhook) bool {
			return !slices.ContainsFunc(w.Rules, func(r admissionv1.RuleWithOperations) bool {
				return slices.Contains(r.APIGroups, "batch") || r.Resources[0] == "pods" || r.Resources[0] == "deployments" || slices.Contains(r.APIGroups, "kueue.x-k8s.io")
			})
		})
		for i := range configuration.Webhooks {
			client := &configuration.Webhooks[i].ClientConfig
			if client.Service == nil || client.Service.Path == nil {
				return nil, fmt.Errorf("the webhook %s has no path", configuration.Webhooks[i].Name)
			}
			*client = admissionv1.WebhookClientConfig{URL: new("https://" + k.webhook + *client.Service.Path), CABundle: ca}
		}
		configurations = append(configurations, configuration)
	}
	return configurations, nil
}

// writeConfiguration adds what a process outside a pod needs, and returns the file's path.
func (k kueueInstallation) writeConfiguration(text []byte) (string, error) {
	var given struct {
		FeatureGates map[string]bool `json:"featureGates"`
	}
	configuration := map[string]any{"integrations": map[string]any{"frameworks": []string{"batch/job", "pod", "deployment"}}}
	webhook, err := netip.ParseAddrPort(k.webhook)
	if err := errors.Join(err, yaml.Unmarshal(text, &given), yaml.Unmarshal(text, &configuration)); err != nil {
		return "", err
	}
	gates := map[string]bool{"VisibilityOnDemand": false} // Its server listens on all addresses.
	maps.Copy(gates, given.FeatureGates)
	maps.Copy(configuration, map[string]any{
		"namespace":      kueueNamespace,
		"featureGates":   gates,
		"health":         map[string]any{"healthProbeBindAddress": k.health},
		"metrics":        map[string]any{"bindAddress": "0"},
		"webhook":        map[string]any{"host": webhook.Addr().String(), "port": webhook.Port(), "certDir": k.dir},
		"leaderElection": map[string]any{"leaderElect": false},
	})
	if text, err = yaml.Marshal(configuration); err != nil {
		return "", err
	}
	path := filepath.Join(k.dir, "configuration.yaml")
	return path, os.WriteFile(path, text, 0o600)
}

// ready returns nil once Kueue's webhooks answer.
func (k kueueInstallation) ready(ctx context.Context) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+k.health+"/readyz", nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		err = errors.New(response.Status)
	}
	return errors.Join(err, response.Body.Close())
}
