package driver

import (
	"context"
	"os"

	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"apportion.dev/apportion/pkg/node/handover"
)

// Role is what a driver does while another one is active on its node.
type Role string

const (
	// RoleWait passes the kubelet's calls on until the other driver ends. An empty Role does too.
	RoleWait Role = "wait"
	// RoleTakeOver also asks the other driver to yield.
	// A driver with this role is ready only while the kubelet knows it.
	RoleTakeOver Role = "take-over"
	// RoleStandBy only keeps its pod ready. The kubelet does not know it, and so calls the other.
	RoleStandBy Role = "stand-by"
)

// ErrYielded ends [Driver.Run] when a driver with [RoleTakeOver] asks for the node. The caller
// should run another with [RoleStandBy], without a restart of its container.
var ErrYielded = handover.ErrYielded

// ErrYieldedInTrial is the [ErrYielded] after which the next driver must keep [Config.Trial].
var ErrYieldedInTrial = handover.ErrYieldedInTrial

func newHandover(c Config) *handover.Handover {
	return handover.New(handover.Options{
		Dir: c.Dir(), Socket: c.pluginSocket(), Trial: c.Trial, AwaitKubelet: c.Role == RoleTakeOver,
		RegistrationSocket: func(instance string) string {
			other := c
			other.PodUID = instance
			return other.registrationSocket()
		},
	})
}

// takeLock plays the driver's role until it has the node's lock.
func (d *Driver) takeLock(ctx context.Context, kubelet *listener) (*os.File, error) {
	switch {
	case d.config.PodUID == "":
		// Its sockets may have the same names as the other driver's, so it must not listen.
		return d.handover.Lock(ctx, handover.Waiting{})
	case d.config.Role == RoleStandBy:
		probes := &listener{listen: func() (func(), error) {
			return startServers(ctx, podServers(d.config, d.Metrics, standbyProbes(d.config)))
		}}
		defer probes.stop()
		return d.handover.Lock(ctx, handover.Waiting{Listen: probes.start, HasYielded: true})
	default:
		check := takeoverCheck{config: d.config, library: d.Library, api: newAPIProbe(d.config, d.Client)}
		return d.handover.Lock(ctx, handover.Waiting{Check: check.run, Listen: kubelet.start, AskToYield: d.config.Role == RoleTakeOver})
	}
}

// standbyProbes answers the probes of a standby. The DaemonSet controller deletes an old pod that is not
// ready, and also the old pod beside a new one that is ready. So a standby is ready unless it owes a trial.
func standbyProbes(c Config) healthpb.HealthServer {
	readiness := healthpb.HealthCheckResponse_SERVING
	if c.Trial > 0 {
		readiness = healthpb.HealthCheckResponse_NOT_SERVING
	}

	probes := health.NewServer()
	probes.SetServingStatus("liveness", healthpb.HealthCheckResponse_SERVING)
	probes.SetServingStatus("readiness", readiness)
	return probes
}
