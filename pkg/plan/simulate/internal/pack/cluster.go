package pack

import (
	"context"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/demand"
	"apportion.dev/apportion/pkg/plan/simulate/internal/model"
	"apportion.dev/apportion/pkg/plan/simulate/internal/newnodes"
	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
)

// Cluster is a snapshot with the nodes that it could get, for all plans that are made of it.
type Cluster struct {
	*snapshot.Snapshot
	// Options are the ways to get a node, preferred ones first.
	Options []*newnodes.Option
	// inCloud says that the cluster's nodes decide the cloud of new ones.
	inCloud bool
	// ToPlace are those to be placed, in order.
	ToPlace  []*PendingPod
	classes  map[*snapshot.Class]*podClass
	families map[*snapshot.Family]*podFamily
	// FewClasses is up to how many classes it costs less to try each on a target than to measure its room.
	FewClasses int
	// Exhaustive makes searches try every target. They must find the same places as with their index.
	Exhaustive bool
	// takenNames are what no node claim may be called.
	takenNames map[string]bool
	estimator  *demand.Estimator
	// Empty is a plan that stays without pods.
	Empty *Planner
}

// New reads an input, in which no pending pod counts against the quota of another. An error means that
// the input is wrong as a whole, or that the context has ended.
func New(ctx context.Context, in *model.Input, settings model.Options) (*Cluster, error) {
	s, err := snapshot.Read(ctx, in, settings, snapshot.EachAlone)
	if err != nil {
		return nil, err
	}
	return Of(ctx, in, s)
}

// Of is [New] for an input that has been read.
func Of(ctx context.Context, in *model.Input, s *snapshot.Snapshot) (*Cluster, error) {
	alloc, err := s.NewAllocator(s.Settings.Policy, s.Input.Claims)
	if err != nil {
		return nil, err
	}
	s.ReadDevices(alloc)
	c := &Cluster{
		Snapshot: s, FewClasses: 16, classes: map[*snapshot.Class]*podClass{}, families: map[*snapshot.Family]*podFamily{},
		estimator: demand.NewEstimator(s.Claims, alloc, s.NetworkDevices),
	}
	for _, pod := range s.Pending {
		c.ToPlace = append(c.ToPlace, c.pendingPod(pod))
	}
	c.readTakenNames()
	c.Empty = c.plannerWith(s.Settings.Policy, alloc)
	// The input still has the nodes that are drained, which tell the cloud as well.
	clouds := newnodes.CloudsOf(in)
	c.inCloud = len(clouds.OfNodes) > 0
	c.Options, err = newnodes.List(ctx, c.Empty.State, clouds, c.estimator)
	return c, err
}

// StartStopwatch evaluates the DeviceClasses on the instance types before the time of any pod runs.
func (c *Cluster) StartStopwatch(ctx context.Context) error {
	on := allocator.Target{ID: c.Empty.NewNodeClaim(nil).Name, NoReasons: true}
	for _, o := range c.Options {
		on.InstanceTypes = append(on.InstanceTypes, &o.InstanceType)
	}
	return c.Empty.StartStopwatch(ctx, on)
}
