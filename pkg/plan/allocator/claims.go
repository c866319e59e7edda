package allocator

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/allocator/internal/cells"
	"apportion.dev/apportion/pkg/plan/allocator/internal/solver"
)

// classified are the claims of one call.
type classified struct {
	// open are the claims that need devices.
	open []*resourceapi.ResourceClaim
	// narrow are the node selectors of devices that the remaining claims already have.
	narrow []cells.Narrowing
	// impossible says why only one specific other node will do.
	impossible string
	// err is set if kube-scheduler would give up too.
	err error
}

// classify sorts claims by what has to be done for them. A claim that a pod names twice
// counts once.
func (a *Allocator) classify(id string, claims []*resourceapi.ResourceClaim) classified {
	var c classified
	for i, claim := range claims {
		name := nameOf(claim)
		if repeated(claims[:i], name) {
			continue
		}
		// Checked first: a departing claim that got new devices in this loop keeps them.
		if placed, ok := a.placed[name]; ok {
			if placed != id {
				c.elsewhere(a, a.targets[placed], name)
			}
			continue
		}
		if claim.Status.Allocation == nil || Departs(claim, a.options.Departing) {
			c.open = append(c.open, claim)
			continue
		}
		selector := claim.Status.Allocation.NodeSelector
		if selector == nil {
			continue
		}
		s, err := a.selectors.Selector(selector)
		if err != nil {
			c.err = fmt.Errorf("claim %s: status.allocation.nodeSelector: %w", name, err)
			continue
		}
		c.narrow = append(c.narrow, cells.Narrowing{Selector: s, Source: fmt.Sprintf("allocated claim %s", name)})
	}
	return c
}

// elsewhere adds the requirements of a claim that was placed on another target. Its devices
// must be the cluster's, and every device it may get there must be in reach, because it is not
// yet known which ones it will get.
func (c *classified) elsewhere(a *Allocator, placed *target, name types.NamespacedName) {
	for _, alternative := range placed.alternatives {
		for _, choice := range alternative.taken.choicesOf(slices.Index(placed.claims, name)) {
			device := choice.Device
			if device.Template || device.BindsToNode || device.NodeName != "" {
				if c.impossible == "" {
					c.impossible = fmt.Sprintf("claim %s was placed on %s, with devices that only that node reaches", name, placed.id)
				}
				return
			}
			if device.NodeSelector == nil {
				continue
			}
			s, err := a.selectors.Selector(device.NodeSelector)
			if err != nil {
				c.err = fmt.Errorf("claim %s: node selector of device %s: %w", name, device.ID, err)
				return
			}
			if !c.narrows(s) {
				c.narrow = append(c.narrow, cells.Narrowing{Selector: s, Source: fmt.Sprintf("claim %s, placed on %s,", name, placed.id)})
			}
		}
	}
}

func (c *classified) narrows(selector *cells.Selector) bool {
	for _, n := range c.narrow {
		if n.Selector == selector {
			return true
		}
	}
	return false
}

func nameOf(claim *resourceapi.ResourceClaim) types.NamespacedName {
	return types.NamespacedName{Namespace: claim.Namespace, Name: claim.Name}
}

func repeated(before []*resourceapi.ResourceClaim, name types.NamespacedName) bool {
	for _, claim := range before {
		if nameOf(claim) == name {
			return true
		}
	}
	return false
}

// claimsKey identifies the open claims of a call.
type claimsKey [4]claimKey

type claimKey struct {
	claim   *resourceapi.ResourceClaim
	version string
}

type compiledClaims struct {
	claims *solver.Claims
	// content is equal for claims that ask for the same.
	content digest
	err     error
}

// compile compiles claims and caches the result, because a pod is tried on many targets.
func (a *Allocator) compile(claims []*resourceapi.ResourceClaim) *compiledClaims {
	var key claimsKey
	if len(claims) > len(key) {
		return a.compileAnew(claims)
	}
	for i, claim := range claims {
		key[i] = claimKey{claim: claim, version: claim.ResourceVersion}
	}
	return a.compiled.get(key, func() *compiledClaims { return a.compileAnew(claims) })
}

func (a *Allocator) compileAnew(claims []*resourceapi.ResourceClaim) *compiledClaims {
	compiled, err := solver.Compile(a.options.Cache.fit, a.options.Rules, claims, a.classes)
	if err != nil {
		return &compiledClaims{err: err}
	}
	var content []byte
	for _, claim := range claims {
		data, err := claim.Spec.Marshal()
		if err != nil {
			return &compiledClaims{err: fmt.Errorf("claim %s: %w", nameOf(claim), err)}
		}
		content = append(binary.AppendUvarint(content, uint64(len(data))), data...)
	}
	return &compiledClaims{claims: compiled, content: sha256.Sum256(content)}
}

// matchAll says why an existing node will not do, or returns "" if it will.
func (c *classified) matchAll(node *corev1.Node) string {
	for _, n := range c.narrow {
		if !n.Selector.Matches(node) {
			return fmt.Sprintf("%s can only be used on nodes with %s", n.Source, n.Selector)
		}
	}
	return ""
}
