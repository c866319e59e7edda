package ledger

import (
	"context"
	"math"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
)

// Request is a request on one node. Equal requests without constraints are the same value.
type Request struct {
	// Alternatives are those for which the node has enough devices, held or not.
	Alternatives []Alternative
}

// Alternative asks for a number of different devices.
type Alternative struct {
	Count       int
	Offers      []Offer
	Constraints []*Constraint
}

// Offer is a device that suits a request.
type Offer struct {
	// Unit is equal for the devices of one physical device.
	Device, Unit int32
	// Counters and Own are what it takes of its counter set and of itself. Their resources are numbered
	// from FirstCounter and FirstOwn.
	Counters, Own          []Usage
	FirstCounter, FirstOwn int32
	// Shared says that several shares pay for the counters once, and Paid that claims have done so.
	Shared, Paid bool
	// Most is how many such requests the device can serve at once.
	Most int
	// Fraction is the fraction of a physical device that it takes.
	Fraction float64
}

// Many stands for any number of pods or shares.
const Many = 1 << 20

// tolerance is the relative error of the ledger's sums.
const tolerance = 1e-9

// Requests returns a pod's requests on the node. The error is the context's.
func (n *Node) Requests(ctx context.Context, w *PodRequests) ([]*Request, error) {
	all := make([]*Request, len(w.requests))
	for i, r := range w.requests {
		if n.requests[r] == nil {
			made := &Request{}
			for _, a := range r.alternatives {
				var offers []Offer
				if err := n.eachOffer(ctx, a.subrequest, func(o Offer) { offers = append(offers, o) }); err != nil {
					return nil, err
				}
				if count := a.count(len(offers)); count <= len(offers) {
					made.Alternatives = append(made.Alternatives, Alternative{count, offers, a.constraints})
				}
			}
			n.requests[r] = made
		}
		all[i] = n.requests[r]
	}
	return all, nil
}

func (a *subrequest) count(offers int) int {
	if a.api.AllocationMode == resourceapi.DeviceAllocationModeAll {
		return max(1, offers)
	}
	return int(min(max(a.api.Count, 0), Many))
}

func (n *Node) eachOffer(ctx context.Context, a *subrequest, visit func(Offer)) error {
	for _, p := range n.pools {
		offers, err := n.offersOf(ctx, p, a)
		if err != nil {
			return err
		}
		for _, o := range offers {
			o.Device, o.FirstCounter, o.FirstOwn = o.Device+p.firstDevice, o.FirstCounter+p.firstResource, o.FirstOwn+p.firstResource
			o.Unit = o.FirstCounter
			if len(o.Counters) == 0 {
				o.Unit = o.FirstOwn
			}
			o.Paid = o.Shared && n.held[o.Device]
			visit(o)
		}
	}
	return nil
}

// offersOf returns those of a pool, with the numbers of its layout.
func (n *Node) offersOf(ctx context.Context, p *pool, a *subrequest) (offers []Offer, err error) {
	if known, is := p.offers[a]; is {
		return known, nil
	}
	for i := range p.devices {
		var s *consumption
		d := &p.devices[i]
		if a.perDevice {
			s, err = n.reader.judge(ctx, a, d.deviceType, n.published(p, d))
		} else {
			s, err = n.reader.consumptionOf(ctx, a, d.deviceType)
		}
		if err != nil {
			return nil, err
		}
		if s != nil {
			offers = append(offers, Offer{
				Device: d.number, Counters: d.deviceType.counters, Own: s.own, FirstCounter: d.counters, FirstOwn: d.own,
				Shared: d.deviceType.shared, Most: times(s.own, d.deviceType.totals), Fraction: s.fraction,
			})
		}
	}
	// Other nodes share the layout, so offers are kept only if the selectors cannot tell their devices apart.
	if !a.perDevice {
		p.offers[a] = offers
	}
	return offers, nil
}

// times is how often resources suffice for some usages.
func times(usages []Usage, stocks []float64) int {
	most := float64(Many)
	for _, usage := range usages {
		if most = min(most, stocks[usage.Resource]/usage.Amount+tolerance); most < 1 {
			return 0
		}
	}
	return int(most)
}

// Slots is at least the number of pods with these requests that the node has devices for now. It counts
// each request and each device as if no other took from the same counters, so it never counts too few. The
// error is the context's.
func (n *Node) Slots(ctx context.Context, w *PodRequests) (int, error) {
	least := Many
	for _, r := range w.requests {
		slots := 0
		for _, a := range r.alternatives {
			offers, copies := 0, 0
			err := n.eachOffer(ctx, a.subrequest, func(o Offer) {
				if offers++; o.Paid || times(o.Counters, n.Left[o.FirstCounter:]) > 0 {
					copies += times(o.Own, n.Left[o.FirstOwn:])
				}
			})
			if err != nil {
				return 0, err
			}
			if count := a.count(offers); count > 0 {
				slots += copies / count
			} else {
				slots = Many
			}
		}
		least = min(least, slots)
	}
	return least, nil
}

// Serves says whether what a pod holds would do for some requests. It may be false in doubt.
func (p *Pod) Serves(requests []*Request) bool {
	rest := Pod{Frees: p.Frees, Plain: true}
	for _, r := range requests {
		if len(r.Alternatives) != 1 || len(r.Alternatives[0].Constraints) > 0 {
			return false
		}
		missing := r.Alternatives[0].Count
		for _, o := range r.Alternatives[0].Offers {
			wanted := Pod{Plain: true}
			for _, usage := range o.Own {
				if usage.Amount == tinyShare {
					usage.Amount = 0
				}
				wanted.Frees = append(wanted.Frees, Usage{o.FirstOwn + usage.Resource, usage.Amount})
			}
			if missing > 0 && rest.Covers(&wanted) {
				rest.Frees = slices.DeleteFunc(slices.Clone(rest.Frees), func(usage Usage) bool { return usage.Resource == o.FirstOwn })
				missing--
			}
		}
		if missing > 0 {
			return false
		}
	}
	return p.Plain
}

// Fraction measures the devices of one driver on a node in physical devices, such as GPUs.
type Fraction struct {
	// Free is what no claim holds, and Held is what each pod holds.
	Free float64
	Held []float64

	node   *Node
	driver string
}

// Fraction returns that of the driver that can serve the first of some requests, nil if there is none.
func (n *Node) Fraction(requests []*Request) *Fraction {
	if len(requests) == 0 || len(requests[0].Alternatives) == 0 || len(requests[0].Alternatives[0].Offers) == 0 {
		return nil
	}
	first, _ := n.device(requests[0].Alternatives[0].Offers[0].Device)
	v := &Fraction{Held: make([]float64, len(n.Pods)), node: n, driver: first.driver}
	for _, p := range n.pools {
		if p.driver == v.driver {
			v.Free += p.free
			for pod, fraction := range p.fractions {
				v.Held[pod] += fraction
			}
		}
	}
	return v
}

// Of is the least that some requests take. It is infinite if the node cannot serve them.
func (v *Fraction) Of(requests []*Request) (sum float64) {
	for _, r := range requests {
		least := math.Inf(1)
		for _, a := range r.Alternatives {
			each := 1.0
			for i := range a.Offers {
				if p, _ := v.node.device(a.Offers[i].Device); p.driver != v.driver {
					each = 0
				}
				each = min(each, a.Offers[i].Fraction)
			}
			least = min(least, each*float64(a.Count))
		}
		sum += least
	}
	return sum
}

// Value returns a text that is equal for devices with equal values of an attribute. It is empty if the
// device lacks the attribute. known is false for versions and lists, which kube-scheduler's releases
// compare in different ways.
func (n *Node) Value(number int32, name resourceapi.FullyQualifiedName) (text string, known bool) {
	p, d := n.device(number)
	api := n.published(p, d)
	if api == nil {
		return "", true
	}
	a, has := api.Attributes[resourceapi.QualifiedName(name)]
	if short, own := strings.CutPrefix(string(name), p.driver+"/"); !has && own {
		a, has = api.Attributes[resourceapi.QualifiedName(short)]
	}
	if !has {
		return "", true
	}
	return textOf(a), a.StringValue != nil || a.IntValue != nil || a.BoolValue != nil
}
