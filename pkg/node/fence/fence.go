// Package fence keeps claims away from GPUs that a classic device plugin or NVIDIA's DRA driver may
// hand out, or that pods use without a claim of this driver.
//
// kube-scheduler allocates claims without looking at the device plugin, and serves
// nvidia.com/gpu from DRA as soon as a node's allocatable drops to 0, even while the plugin's
// pods still run. Only the node sees both sides.
//
// [Step] decides and is pure; a [Watcher] observes the node, keeps the result on disk, and reminds
// the kubelet of the resources of a device plugin that has left. The package knows neither claims nor
// the API server: its caller supplies what they say.
package fence

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/util/display"
)

// Phase is how far a node has moved from the device plugin to DRA.
type Phase string

const (
	// Unknown is the phase until the node has been seen in full once. No GPU is given out.
	Unknown Phase = ""
	// Fenced means that a device plugin may hand out any GPU, so claims get none.
	Fenced Phase = fleet.MigrationFenced
	// Draining means that there is no device plugin, but pods hold GPUs without a claim.
	// Claims get the other GPUs.
	Draining Phase = fleet.MigrationDraining
	// Migrated means that claims may have all GPUs. A node that never had a device plugin
	// starts here.
	Migrated Phase = fleet.MigrationMigrated
)

// Quiet is how long a device plugin must be gone before the fence opens. It outlasts a restart
// of the plugin, and the 10 seconds that the kubelet takes to report an allocatable of 0.
const Quiet = 30 * time.Second

// Holders maps pods that use GPUs without a claim ("namespace/name", or the UID where the name
// is not known) to sorted device IDs, as device plugins write them.
type Holders map[string][]string

func (h Holders) add(pod string, ids ...string) {
	h[pod] = slices.Compact(slices.Sorted(slices.Values(slices.Concat(h[pod], ids))))
}

// haveClaims says whether a holder has a device of NVIDIA's DRA driver.
func (h Holders) haveClaims() bool {
	for _, ids := range h {
		if slices.ContainsFunc(ids, func(id string) bool { return strings.HasPrefix(id, "gpu-") }) {
			return true
		}
	}
	return false
}

// Observation is what was seen of a node at one moment.
type Observation struct {
	// Plugin says how it is known that a device plugin is there or is about to come; empty if
	// none is.
	Plugin string
	// By is [fleet.FencedByDevicePlugin] or [fleet.FencedByDRADriver] if that is on the node.
	By string
	// Unlabelled says which label the Node lacks that keeps a device plugin away; empty if none.
	Unlabelled string
	// Paused says why a device plugin that is missing is expected back; empty if it is not.
	Paused string
	// Registered is true while the kubelet remembers a device plugin, which it does for five
	// minutes after the plugin has left.
	Registered bool
	Holders    Holders
	// MayRun are the holders of the state before whose pods are not known to have ended.
	MayRun []string
	// Problem says what could not be seen; empty if the observation is complete.
	Problem string
	// Vacant is true if the kubelet has no device plugin for GPUs and none is expected, whether or
	// not the API server answers. Needed are the resources that it must not forget meanwhile, sorted.
	Vacant bool
	Needed []string
}

// State is the fence of one node. The zero value is that of a node that has not been seen.
type State struct {
	Phase Phase `json:"phase"`
	// Reason says why no GPU is given out, in the phases Unknown and Fenced.
	Reason string `json:"reason,omitempty"`
	// By is what keeps the fence closed, as [fleet.GPUNodeStatus.FencedBy] has it.
	By      string  `json:"by,omitempty"`
	Holders Holders `json:"holders,omitempty"`

	// quietSince is when the device plugin was first found gone, and missingSince when each holder
	// was. They are not saved: nobody watches while the driver is down.
	quietSince   time.Time
	missingSince map[string]time.Time
}

// Step returns the state after an observation. An incomplete one can close GPUs, but never
// opens any.
func Step(s State, seen Observation, now time.Time) State {
	next := State{Phase: Fenced}
	next.Holders, next.missingSince = s.holdersAfter(seen, now)
	hadPlugin := s.closed() && (s.Phase != Unknown || seen.Registered)
	switch {
	case seen.Plugin != "":
		next.Reason, next.By = seen.Plugin, seen.By
	case seen.Problem != "" && s.closed():
		next.Reason = "a device plugin cannot be ruled out: " + seen.Problem
		if s.Phase == Unknown {
			next.Phase = Unknown
		}
		if s.By == fleet.FencedByMissingLabel {
			next.By = s.By
		}
	case hadPlugin && seen.Paused != "":
		next.Reason = seen.Paused
	case seen.Unlabelled != "":
		next.Reason = seen.Unlabelled
		// A device plugin that the kubelet remembers may only be restarting.
		if !hadPlugin || !seen.Registered || s.By == fleet.FencedByMissingLabel {
			next.By = fleet.FencedByMissingLabel
		}
	case hadPlugin && (s.quietSince.IsZero() || now.Sub(s.quietSince) < Quiet):
		next.Reason = fmt.Sprintf("a device plugin was on the node, or expected, less than %s ago", Quiet)
		next.quietSince = cmp.Or(s.quietSince, now)
	case len(next.Holders) > 0:
		next.Phase = Draining
	default:
		next.Phase = Migrated
	}
	return next
}

// holdersAfter returns the holders after an observation, and since when those among them that were
// not seen have been missing. A pod that may still run keeps its GPUs for [Quiet]: a kubelet that
// has just started lists only its static pods.
func (s State) holdersAfter(seen Observation, now time.Time) (Holders, map[string]time.Time) {
	holders, missingSince := Holders{}, map[string]time.Time{}
	maps.Copy(holders, seen.Holders)
	for pod, ids := range s.Holders {
		since := cmp.Or(s.missingSince[pod], now)
		switch {
		case sets.New(seen.Holders[pod]...).HasAll(ids...):
		case seen.Problem != "":
			holders.add(pod, ids...)
		case slices.Contains(seen.MayRun, pod) && now.Sub(since) < Quiet:
			holders.add(pod, ids...)
			missingSince[pod] = since
		}
	}
	return holders, missingSince
}

// Contested says whether a device plugin or NVIDIA's DRA driver is on the node now.
func (s State) Contested() bool {
	return s.By == fleet.FencedByDevicePlugin || s.By == fleet.FencedByDRADriver
}

// closed is also true for a phase that a newer version of the plugin has saved.
func (s State) closed() bool { return s.Phase != Draining && s.Phase != Migrated }

func (s State) equal(o State) bool {
	return s.Phase == o.Phase && s.Reason == o.Reason && s.By == o.By && maps.EqualFunc(s.Holders, o.Holders, slices.Equal)
}

// String says in one sentence what claims get, and why.
func (s State) String() string {
	switch {
	case s.closed():
		return "Claims get no GPU of this node: " + s.Reason
	case s.Phase == Draining:
		return "Claims get the free GPUs of this node; the others are held without a claim by " + namePods(slices.Sorted(maps.Keys(s.Holders)))
	}
	return "Claims get all GPUs of this node"
}

// Taints maps the UUID of each GPU that claims must not get to the value of its taint
// [devicemodel.TaintDevicePlugin].
func (s State) Taints(node inventory.Node) map[string]string {
	taints := map[string]string{}
	for _, gpu := range node.GPUs {
		if s.closed() {
			taints[gpu.UUID] = devicemodel.TaintValueActive
		} else if len(s.holdersOf(node, gpu.UUID)) > 0 {
			taints[gpu.UUID] = devicemodel.TaintValueHeld
		}
	}
	return taints
}

// Check returns why a claim must not get the GPU with a UUID, or a part of it; nil if it may.
// The claim's namespace reads the error, so only the node's Events and its GPUNode name other pods.
func (s State) Check(node inventory.Node, gpu string) error {
	if len(s.holdersOf(node, gpu)) > 0 {
		return fmt.Errorf("GPU %s is held without a claim by another pod; wait until it is free, or delete this pod so that it is scheduled again", gpu)
	}
	if s.closed() {
		return fmt.Errorf("GPU %s is left to the device plugin; delete this pod so that it is scheduled again", gpu)
	}
	return nil
}

func (s State) holdersOf(node inventory.Node, gpu string) []string {
	var pods []string
	for pod, ids := range s.Holders {
		if slices.ContainsFunc(ids, func(id string) bool {
			// An ID that cannot be placed may be on any GPU.
			of, known := gpuOf(node, id)
			return !known || strings.EqualFold(of, gpu)
		}) {
			pods = append(pods, pod)
		}
	}
	slices.Sort(pods)
	return pods
}

// The forms of device IDs. NVIDIA's plugin uses the UUID of a GPU or a MIG device, followed by
// "::N" for a replica; drivers before R470 call a MIG device "MIG-GPU-uuid/gi/ci". GKE's plugin
// uses the device node's name, followed by "/giN" or "/vgpuN" for a part. NVIDIA's DRA driver
// calls a GPU "gpu-MINOR", followed by "-mig-..." for a partition (CanonicalName in its
// cmd/gpu-kubelet-plugin). HAMi uses the UUID, followed by "-N".
var (
	uuidID  = regexp.MustCompile(`(GPU|MIG)-[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}`)
	minorID = regexp.MustCompile(`^(?:nvidia|gpu-)(\d+)(/|-mig-|$)`)
	hamiID  = regexp.MustCompile(uuidID.String() + `-\d+$`)
)

// gpuOf returns the UUID of the GPU that a device plugin's device is, or is part of.
func gpuOf(node inventory.Node, id string) (uuid string, known bool) {
	// HAMi's scheduler chooses the GPU, whichever device the kubelet has recorded.
	if hamiID.MatchString(id) {
		return "", false
	}

	uuid = uuidID.FindString(id)
	if strings.HasPrefix(uuid, "GPU-") {
		return uuid, true
	}
	minor := minorID.FindStringSubmatch(id)
	for _, gpu := range node.GPUs {
		if minor != nil && gpu.Minor != nil && strconv.Itoa(*gpu.Minor) == minor[1] {
			return gpu.UUID, true
		}
		if uuid != "" && slices.ContainsFunc(gpu.MIG.Instances, func(i inventory.MIGInstance) bool { return strings.EqualFold(i.UUID, uuid) }) {
			return gpu.UUID, true
		}
	}
	return "", false
}

// namePods names the first few, so that a message stays one line.
func namePods(pods []string) string {
	if len(pods) == 1 {
		return "pod " + pods[0]
	}
	return "pods " + display.Some(pods, 5)
}
