package gpumap

import (
	"slices"
	"strconv"

	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/room"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/why"
)

// Advice is what "apportion explain pod" says of a pending pod after a search for room, and how that
// shows on the map.
type Advice struct {
	Why
	// Ways has one entry for each sentence of help that speaks of room on a node.
	Ways []Way `json:"ways"`
}

// Way is one way to make room for a pending pod.
type Way struct {
	// Kind is that of its sentence: move, evict, or wait for pods that are terminating.
	Kind why.HelpKind `json:"kind"`
	Node string       `json:"node"`
	// Pods must leave the node.
	Pods []Leaver `json:"pods,omitempty"`
	// Gets names the GPUs of the node of which the pending pod would get all or a part.
	Gets []string `json:"gets,omitempty"`
	// Freed is what Pods hold, and Taken what their replacements would get, by "node/gpu".
	Freed map[string][]Hold `json:"freed"`
	Taken map[string][]Hold `json:"taken"`
}

// PodName is empty if the viewer may not know the pod.
type PodName struct {
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name,omitempty"`
}

// Leaver is a pod that would be moved or evicted.
type Leaver struct {
	PodName
	// To is the node on which its replacement fits, if it is moved.
	To string `json:"to,omitempty"`
}

// AdviceOf shows a viewer what [why.Explain] has returned for an input.
func AdviceOf(driver string, in *simulate.Input, e *simulate.Explanation, answer *why.Answer, sees Viewer) *Advice {
	a := &Advice{Why: *NamespacesOf(in).whyFor(e, answer, sees), Ways: []Way{}}
	pools := poolsOf(driver, in)
	for _, help := range answer.Text().Help {
		if help.Room != nil {
			a.Ways = append(a.Ways, pools.way(help.Kind, help.Room, in, sees))
		}
	}
	return a
}

func (p pools) way(kind why.HelpKind, r *room.Room, in *simulate.Input, sees Viewer) Way {
	w := Way{Kind: kind, Node: r.Node, Freed: map[string][]Hold{}, Taken: map[string][]Hold{}}
	leaving, arriving := map[PodName]bool{}, map[string][]simulate.Pod{}
	var others []Leaver
	for i, pod := range r.Pods {
		leaver := Leaver{PodName: PodName{pod.Namespace, pod.Name}}
		leaving[leaver.PodName] = true
		if pod.To != nil {
			leaver.To = pod.To.Node
			claims := []simulate.Claim{{Name: strconv.Itoa(i), Devices: pod.To.Devices}}
			arriving[leaver.To] = append(arriving[leaver.To], simulate.Pod{Namespace: pod.Namespace, Name: pod.Name, Claims: claims})
		}
		if sees(pod.Namespace) {
			w.Pods = append(w.Pods, leaver)
		} else {
			others = append(others, Leaver{To: leaver.To})
		}
	}
	w.Pods = append(w.Pods, others...) // Among the named ones, their places would tell how their names sort.
	for node, pods := range arriving {
		p.addTaken(w.Taken, node, pods, sees)
	}
	for _, b := range boardsOf(p.driver, &simulate.Input{Slices: p.slices[r.Node], Claims: p.claims[r.Node], Pods: in.Pods}) {
		for _, h := range b.gpu().Holds {
			if key := r.Node + "/" + b.name; h.Size > 0 && slices.ContainsFunc(h.Pods, func(pod Pod) bool { return leaving[PodName{h.Namespace, pod.Name}] }) {
				w.Freed[key] = append(w.Freed[key], holdsFor(sees, []Hold{h})...)
			}
		}
	}
	for _, claim := range r.Claims {
		for _, d := range claim.Devices {
			if d.Driver == p.driver {
				w.Gets = append(w.Gets, deviceset.GPUOf(d.Device))
			}
		}
	}
	slices.Sort(w.Gets)
	w.Gets = slices.Compact(w.Gets)
	return w
}

// pools has a driver's slices and the claims on them by pool, which has the name of its node.
type pools struct {
	driver string
	slices map[string][]*resourceapi.ResourceSlice
	claims map[string][]*resourceapi.ResourceClaim
}

func poolsOf(driver string, in *simulate.Input) pools {
	p := pools{driver, map[string][]*resourceapi.ResourceSlice{}, map[string][]*resourceapi.ResourceClaim{}}
	for _, s := range in.Slices {
		p.slices[s.Spec.Pool.Name] = append(p.slices[s.Spec.Pool.Name], s)
	}
	for _, c := range in.Claims {
		for i := 0; c.Status.Allocation != nil && i < len(c.Status.Allocation.Devices.Results); i++ {
			if r := c.Status.Allocation.Devices.Results[i]; r.Driver == driver {
				p.claims[r.Pool] = append(p.claims[r.Pool], c)
				break
			}
		}
	}
	return p
}

// addTaken adds what planned pods would hold on a node, by "node/gpu".
func (p pools) addTaken(taken map[string][]Hold, node string, pods []simulate.Pod, sees Viewer) {
	for _, b := range boardsOf(p.driver, &simulate.Input{Slices: p.slices[node], Claims: slices.Concat(p.claims[node], plannedClaims(pods))}) {
		for _, h := range b.gpu().Holds {
			if key := node + "/" + b.name; h.Since.Equal(future) {
				h.Holder = Holder{Namespace: h.Namespace, Pods: []Pod{{Name: h.Claim}}}
				taken[key] = append(taken[key], holdsFor(sees, []Hold{h})...)
			}
		}
	}
}
