package channel

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/kubeletplugin"
	"tags.cncf.io/container-device-interface/specs-go"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/node/cdi"
	"apportion.dev/apportion/pkg/protocol/computedomain"
	"apportion.dev/apportion/pkg/protocol/stored"
)

// note is what a claim's spec says of it.
type note struct {
	stored.Header
	computedomain.Channel
	BootID string `json:"bootID"`
	// Clique is empty if the node was in none, so that the claim got nothing.
	Clique string `json:"clique,omitempty"`
}

// load reads the specs, and counts them. Those of an earlier boot are removed: their containers are
// gone, and the kubelet prepares again the claims that it still needs.
func (p *Plugin) load() (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.prepared = map[types.UID]note{}
	var errs []error
	_, err := p.Specs.Sweep(func(claim types.UID) bool {
		var n note
		text, err := p.Specs.Note(claim)
		if err == nil && text != "" {
			err = stored.Unmarshal([]byte(text), stored.First, &n)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("the CDI spec of claim %s: %w", claim, err))
		} else if n.BootID == p.BootID {
			p.prepared[claim] = n
		}
		return err != nil || n.BootID == p.BootID
	})
	return len(p.prepared), errors.Join(append(errs, err)...)
}

// InUse lists the domains that have pods on the node, by channel.
func (p *Plugin) InUse() (channels []fleet.Channel) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, n := range p.prepared {
		if n.Clique != "" {
			channels = append(channels, fleet.Channel{Number: n.Number, Namespace: n.Namespace, ComputeDomain: n.Name, All: n.All})
		}
	}
	slices.SortFunc(channels, func(a, b fleet.Channel) int { return cmp.Compare(a.Number, b.Number) })
	return slices.Compact(channels)
}

// PrepareResourceClaims implements [kubeletplugin.DRAPlugin]. The helper makes one call at a time.
func (p *Plugin) PrepareResourceClaims(ctx context.Context, claims []*resourceapi.ResourceClaim) (map[types.UID]kubeletplugin.PrepareResult, error) {
	results := map[types.UID]kubeletplugin.PrepareResult{}
	for _, claim := range claims {
		n, err := p.prepare(ctx, claim)
		if err != nil {
			results[claim.UID] = kubeletplugin.PrepareResult{Err: fmt.Errorf("no IMEX channel for claim %s/%s: %w", claim.Namespace, claim.Name, err)}
			continue
		}
		var ids []string
		if n.Clique != "" {
			ids = []string{p.Specs.QualifiedName(deviceName(claim.UID))}
		}
		var devices []kubeletplugin.Device
		for _, r := range claim.Status.Allocation.Devices.Results {
			if r.Driver == computedomain.Driver {
				devices = append(devices, kubeletplugin.Device{Requests: []string{r.Request}, PoolName: r.Pool, DeviceName: r.Device, ShareID: r.ShareID, CDIDeviceIDs: ids})
			}
		}
		results[claim.UID] = kubeletplugin.PrepareResult{Devices: devices}
	}
	return results, nil
}

func deviceName(claim types.UID) string { return cdi.DeviceName(claim, computedomain.Request, nil) }

func (p *Plugin) prepare(ctx context.Context, claim *resourceapi.ResourceClaim) (n note, err error) {
	p.mu.Lock()
	n, done := p.prepared[claim.UID]
	p.mu.Unlock()
	if done {
		return n, nil
	}
	n.Version, n.BootID = stored.First, p.BootID
	if n.Channel, err = p.lookUp(ctx, claim); err != nil {
		return n, err
	}
	if p.CheckPods != nil {
		if err := p.CheckPods(ctx, claim); err != nil {
			return n, err
		}
	}
	if n.Clique, err = cliqueOf(p.Node()); err != nil {
		return n, err
	}
	// The spec comes first: the supervisor stops no daemon while there is one.
	if err := p.write(ctx, claim.UID, n); err != nil {
		return n, err
	}
	if err := p.daemonReady(ctx, n.Clique); err != nil {
		return n, errors.Join(err, p.remove(claim.UID))
	}
	return n, nil
}

// lookUp takes only the domain's UID from the claim, which its user has written.
func (p *Plugin) lookUp(ctx context.Context, claim *resourceapi.ResourceClaim) (none computedomain.Channel, _ error) {
	if !p.Enabled {
		return none, errors.New("ComputeDomains are turned off: set the chart value computeDomains.enabled")
	}
	domain, err := computedomain.NamedBy(claim)
	if err != nil {
		return none, err
	}
	var channels computedomain.Channels
	record, err := p.Client.CoreV1().ConfigMaps(p.Namespace).Get(ctx, computedomain.ChannelsConfigMap, metav1.GetOptions{})
	if err == nil {
		err = computedomain.Decode(record, &channels)
	}
	if err != nil {
		return none, fmt.Errorf("read the operator's record of channels: %w", err)
	}
	if channel := channels.Of(domain); channel != nil && channel.Namespace == claim.Namespace {
		return *channel, nil
	}
	return none, fmt.Errorf("namespace %s has no ComputeDomain with the UID %.40q: create the pod again, with the template of a ComputeDomain of its namespace", claim.Namespace, domain)
}

func (p *Plugin) write(ctx context.Context, claim types.UID, n note) (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, other := range p.prepared {
		if other.Number == n.Number && other.UID != n.UID {
			return fmt.Errorf("a pod of an earlier ComputeDomain still has channel %d on this node; this pod starts when that one has terminated", n.Number)
		}
	}
	// Without a clique the spec only remembers the claim. No container gets it, but it must not be empty.
	edits := specs.ContainerEdits{Env: []string{"UNUSED=true"}}
	if n.Clique != "" && n.All {
		edits, err = p.Specs.Channels(0, computedomain.LastChannel)
	} else if n.Clique != "" {
		edits, err = p.Specs.Channels(n.Number, n.Number)
	}
	text, encodeErr := json.Marshal(n)
	if err = errors.Join(err, encodeErr); err != nil {
		return err
	}
	spec, err := p.Specs.Render(ctx, []cdi.Device{{Name: deviceName(claim), Edits: edits}}, string(text))
	if err == nil {
		err = p.Specs.Write(claim, spec)
	}
	if err == nil {
		p.prepared[claim] = n
	}
	return err
}

// UnprepareResourceClaims implements [kubeletplugin.DRAPlugin].
func (p *Plugin) UnprepareResourceClaims(_ context.Context, claims []kubeletplugin.NamespacedObject) (map[types.UID]error, error) {
	results := map[types.UID]error{}
	for _, claim := range claims {
		results[claim.UID] = p.remove(claim.UID)
	}
	return results, nil
}

func (p *Plugin) remove(claim types.UID) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.prepared, claim)
	return p.Specs.Remove(claim)
}
