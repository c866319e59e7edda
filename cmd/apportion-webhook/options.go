package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/pflag"
	"k8s.io/client-go/kubernetes"

	"apportion.dev/apportion/cmd/internal/apiserver"
	"apportion.dev/apportion/pkg/admission"
	"apportion.dev/apportion/pkg/protocol/metricstoken"
)

// options are the program's flags.
type options struct {
	tokenSecret metricstoken.Secret
	config      admission.Config
	kubeconfig  string
}

func defaultOptions() *options {
	return &options{
		config: admission.Config{
			DriverName: "gpu.apportion.dev", Address: ":8443", MetricsAddress: ":8080",
			CertificateLifetime: 90 * 24 * time.Hour,
		},
	}
}

// AddFlags adds the flags to a set.
func (o *options) AddFlags(flags *pflag.FlagSet) {
	c := &o.config
	flags.StringVar(&c.DriverName, "driver-name", c.DriverName, "Name of the DRA driver whose parameters are checked.")
	flags.StringVar(&c.CertificateDir, "certificate-dir", "", "Directory in which another component, such as cert-manager, keeps the certificate as tls.crt and tls.key. If empty, the webhook creates its own certificate, which requires --namespace, --service-name, --secret-name and --configuration-name.")
	flags.StringVar(&c.Namespace, "namespace", "", "Namespace of the Service and the Secret.")
	flags.StringVar(&c.ServiceName, "service-name", "", "Service by which the API server calls the webhook.")
	flags.StringVar(&c.SecretName, "secret-name", "", "Secret with the certificates; it must exist, and may be empty.")
	flags.StringVar(&c.ConfigurationName, "configuration-name", "", "ValidatingWebhookConfiguration whose caBundle the webhook keeps up to date.")
	flags.StringVar(&c.Address, "address", c.Address, "Address at which admission reviews are served over TLS. The path is "+admission.Path+".")
	flags.StringVar(&c.MetricsAddress, "metrics-address", c.MetricsAddress, "Where /metrics, /healthz and /readyz are served; empty to disable.")
	flags.DurationVar(&c.CertificateLifetime, "certificate-lifetime", c.CertificateLifetime, "How long a serving certificate is valid. The certificate is renewed when a third of its lifetime is left. Not used with --certificate-dir.")
	flags.BoolVar(&c.Packing, "packing", false, "Make new pods prefer nodes where their share or partition fits on a partly used GPU. This webhook is served at "+admission.PackPath+".")
	flags.BoolVar(&c.Translate, "translate", false, "Also turn the GPU requests in the limits of new pods into claims, and warn about likely mistakes in claims.")
	flags.BoolVar(&c.MemoryQuota, "memory-quota", false, "Also enforce ResourceQuotas on GPU memory. This needs --translate.")
	o.tokenSecret.AddFlags(flags)
	flags.StringVar(&o.kubeconfig, "kubeconfig", "", "Kubeconfig file; the pod's service account is used if empty.")
}

// Complete checks the flags.
func (o *options) Complete(context.Context) error { return o.config.Validate() }

// Run serves until ctx ends.
func (o *options) Run(ctx context.Context) error {
	if o.config.CertificateDir != "" && !o.config.Packing && !o.config.Translate && o.tokenSecret.Name == "" {
		return admission.New(o.config, nil, admission.NewMetrics()).Run(ctx)
	}
	config, err := apiserver.Config(o.kubeconfig, "apportion-webhook")
	if err != nil {
		return err
	}
	// A pod costs a read, and waits for it. The number of reviews at once is the bound.
	config.QPS = -1
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return fmt.Errorf("API server: %w", err)
	}
	defer o.tokenSecret.KeepFilled(ctx, client)()
	return admission.New(o.config, client, admission.NewMetrics()).Run(ctx)
}
