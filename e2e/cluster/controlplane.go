package cluster

import (
	"context"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/kubernetes/cmd/kubeadm/app/util/pkiutil"
)

// controlPlaneName is the machine of etcd and the three central programs.
const controlPlaneName = "control-plane"

// The programs of the control plane.
const (
	etcd              = "etcd"
	apiServer         = "kube-apiserver"
	controllerManager = "kube-controller-manager"
	scheduler         = "kube-scheduler"
)

// inClusterServer is the API server as machines and pods see it.
const inClusterServer = "https://" + apiServerAddress

// admissionFile has [Options.Admission].
const admissionFile = "admission.yaml"

func (c *Cluster) controlPlaneDir() string { return filepath.Join(c.dir, controlPlaneName) }

// writeControlPlaneFiles makes the certificates and kubeconfigs of all programs.
func (c *Cluster) writeControlPlaneFiles() (*authority, error) {
	ca, err := newAuthority()
	if err != nil {
		return nil, err
	}
	serviceAccounts, err := pkiutil.NewPrivateKey(keyKind)
	if err != nil {
		return nil, err
	}
	dir := c.controlPlaneDir()
	return ca, errors.Join(
		writeFile(filepath.Join(dir, admissionFile), []byte(c.state.Admission), 0o644),
		pkiutil.WriteCert(dir, "ca", ca.certificate),
		pkiutil.WriteKey(dir, "service-account", serviceAccounts),
		ca.write(filepath.Join(dir, "apiserver"), pkix.Name{CommonName: apiServer},
			"kubernetes", "kubernetes.default", "kubernetes.default.svc", "kubernetes.default.svc."+clusterDomain,
			"localhost", "127.0.0.1", apiServerAddress, c.network().controlPlane()),
		ca.write(filepath.Join(dir, "kubelet-client"), pkix.Name{CommonName: "kube-apiserver-kubelet-client", Organization: []string{"system:masters"}}),
		ca.writeKubeconfig(c.programKubeconfig(controllerManager), inClusterServer, pkix.Name{CommonName: "system:" + controllerManager}),
		ca.writeKubeconfig(c.programKubeconfig(scheduler), inClusterServer, pkix.Name{CommonName: "system:" + scheduler}),
		ca.writeKubeconfig(c.Kubeconfig(), "https://"+c.network().controlPlane(), pkix.Name{CommonName: "admin", Organization: []string{"system:masters"}}),
	)
}

func (c *Cluster) programKubeconfig(program string) string {
	return filepath.Join(c.controlPlaneDir(), program+".kubeconfig")
}

// program is one of the control plane's programs.
type program struct {
	name      string
	arguments []string
}

// controlPlanePrograms lists the programs in the order in which they are started.
func (c *Cluster) controlPlanePrograms() []program {
	file := func(name string) string { return filepath.Join(c.controlPlaneDir(), name) }
	kubernetes := func(name string, arguments ...string) program {
		return program{name, append(append([]string{c.kubernetes(), name}, c.featureGates()...), arguments...)}
	}
	client := func(name string, arguments ...string) program {
		kubeconfig := c.programKubeconfig(name)
		return kubernetes(name, append(arguments,
			"--kubeconfig="+kubeconfig, "--authentication-kubeconfig="+kubeconfig, "--authorization-kubeconfig="+kubeconfig,
			"--bind-address=127.0.0.1", "--leader-elect=false")...)
	}
	var optional []string
	var rate []string
	if !c.state.DefaultRequestRate {
		rate = []string{"--kube-api-qps=200", "--kube-api-burst=400"} // The default makes its start take seconds longer.
	}
	if c.state.FeatureGates["DRADeviceTaints"] {
		// Kubernetes 1.34 and 1.35 wait for DeviceTaintRules then, and schedule no pod without.
		optional = []string{"--runtime-config=resource.k8s.io/v1alpha3=true"}
	}
	if c.state.Admission != "" {
		optional = append(optional, "--admission-control-config-file="+file(admissionFile))
	}
	return []program{
		{etcd, []string{
			c.binary(etcd),
			"--name=" + controlPlaneName,
			"--data-dir=" + file("etcd"),
			"--unsafe-no-fsync", // the data need not outlive a power cut
			"--log-level=warn",
		}},
		kubernetes(apiServer, append(optional, // it waits for etcd itself
			"--etcd-servers=http://127.0.0.1:2379",
			"--bind-address=0.0.0.0",
			"--secure-port=443",
			"--advertise-address="+apiServerAddress,
			"--service-cluster-ip-range="+serviceRange,
			"--enable-aggregator-routing", // webhooks are called at their pods, as no kube-proxy serves Services
			"--authorization-mode=Node,RBAC",
			"--enable-admission-plugins=NodeRestriction",
			"--allow-privileged",
			"--client-ca-file="+file("ca.crt"),
			"--tls-cert-file="+file("apiserver.crt"),
			"--tls-private-key-file="+file("apiserver.key"),
			"--kubelet-certificate-authority="+file("ca.crt"),
			"--kubelet-client-certificate="+file("kubelet-client.crt"),
			"--kubelet-client-key="+file("kubelet-client.key"),
			"--kubelet-preferred-address-types=InternalIP",
			"--service-account-issuer=https://kubernetes.default.svc."+clusterDomain,
			"--service-account-key-file="+file("service-account.key"),
			"--service-account-signing-key-file="+file("service-account.key"))...),
		client(controllerManager, append(rate,
			"--use-service-account-credentials",
			"--flex-volume-plugin-dir="+file("volume-plugins"),
			"--service-account-private-key-file="+file("service-account.key"),
			"--root-ca-file="+file("ca.crt"))...),
		client(scheduler),
	}
}

// startControlPlane starts the programs and returns when the API server is ready. It
// restarts those that are running already, except etcd.
func (c *Cluster) startControlPlane(ctx context.Context) error {
	for _, program := range c.controlPlanePrograms() {
		process := c.process(program.name)
		if program.name == etcd && process.pid() != 0 {
			continue
		}
		if program.name == controllerManager {
			if err := c.waitAPIServer(ctx); err != nil {
				return err
			}
		}
		if err := process.stop(ctx, 0); err != nil {
			return err
		}
		if err := c.controlPlane.launch(process, program.arguments...); err != nil {
			return err
		}
	}
	return nil
}

// StopAPIServer ends the API server at once, as a crash does. The others keep running.
func (c *Cluster) StopAPIServer(ctx context.Context) error { return c.process(apiServer).stop(ctx, 0) }

// StartAPIServer starts the API server again and waits until it is ready. It restarts
// the server's clients too, as tests are not about them: the scheduler exits if a pod
// that it then finds does not fit what it remembers, and the controller manager's
// watches may take minutes to come back.
func (c *Cluster) StartAPIServer(ctx context.Context) error { return c.startControlPlane(ctx) }

// waitAPIServer waits until the API server says that it is ready.
func (c *Cluster) waitAPIServer(ctx context.Context) error {
	client, err := c.client()
	if err != nil {
		return err
	}
	return c.waitReady(ctx, time.Minute, func(ctx context.Context) error {
		return client.RESTClient().Get().AbsPath("/readyz").Do(ctx).Error()
	}, c.process(etcd), c.process(apiServer))
}

// attemptPatience is how long one attempt may take: a program that is just starting may
// accept a connection and never answer.
const attemptPatience = 3 * time.Second

// waitReady calls ready until it returns no error. It gives up when one of the programs
// has ended, with the end of its log as the reason. Errors name the last of them.
func (c *Cluster) waitReady(ctx context.Context, patience time.Duration, ready func(context.Context) error, programs ...process) error {
	var last error
	err := wait.PollUntilContextTimeout(ctx, 50*time.Millisecond, patience, true, func(ctx context.Context) (bool, error) {
		for _, program := range programs {
			if program.pid() == 0 && !c.state.Kind { // kind's programs are in containers
				return false, fmt.Errorf("%s ended%s", program.name, program.logTail())
			}
		}
		attempt, cancel := context.WithTimeout(ctx, attemptPatience)
		defer cancel()
		last = ready(attempt)
		return last == nil, nil
	})
	waited := programs[len(programs)-1]
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("wait for %s: %w", waited.name, ctx.Err())
	case wait.Interrupted(err):
		return fmt.Errorf("%s is not ready: %w%s", waited.name, last, waited.logTail())
	}
	return err
}
