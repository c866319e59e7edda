package gpumap

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/why"
)

// Limits of the answer to a what-if.
const (
	// maxReasonBytes is for the reasons of all pods together. Later pods have none.
	maxReasonBytes = 1 << 20
	maxWarnings    = 20
	maxAnswers     = 200
	// MaxTextBytes is the length of a warning or an error.
	MaxTextBytes   = 2000
	maxAnswerBytes = 16 << 20
)

// ErrTooLarge is for a plan that is too large to be sent.
var ErrTooLarge = errors.New("the plan takes more than 16 MiB: use apportion simulate --cluster")

// Shortened is a text of about [MaxTextBytes] at most.
func Shortened(text string) string {
	if len(text) <= MaxTextBytes {
		return text
	}
	return strings.ToValidUTF8(text[:MaxTextBytes], "") + "…"
}

// Warn adds warnings, as far as there is room for them.
func (w *WhatIf) Warn(warnings []string) {
	room := max(0, maxWarnings-len(w.Warnings))
	for _, text := range warnings[:min(room, len(warnings))] {
		w.Warnings = append(w.Warnings, Shortened(text))
	}
	if len(warnings) > room {
		w.Warnings = append(w.Warnings, fmt.Sprintf("And %d more warnings", len(warnings)-room))
	}
}

// limitReasons leaves the reasons of the first pods.
func limitReasons(pods []simulate.NotPlaced) {
	bytes := 0
	for i := range pods {
		n := &pods[i]
		if bytes > maxReasonBytes && (n.Like == "" || n.Reason != "") {
			n.Reason, n.Omitted, n.Candidates = "too many pods are unschedulable to explain each one", n.Omitted+len(n.Candidates), nil
		}
		bytes += len(n.Reason)
		for _, c := range n.Candidates {
			bytes += len(c.Name) + len(c.InstanceType) + len(c.Reason)
		}
	}
}

// CheckSize returns [ErrTooLarge] if the plan's nodes and pods are too large as JSON. They share their
// texts in memory, so it encodes one at a time.
func CheckSize(plan *simulate.Plan) error {
	var parts []any
	addPods := func(pods []simulate.Pod) {
		for i := range pods {
			parts = append(parts, &pods[i])
		}
	}
	for _, n := range plan.Nodes {
		addPods(n.Pods)
	}
	for _, n := range plan.NodeClaims {
		addPods(n.Pods)
		n.Pods = nil
		parts = append(parts, n)
	}
	for i := range plan.NotPlaced {
		parts = append(parts, &plan.NotPlaced[i])
	}
	bytes := 0
	for _, part := range parts {
		data, err := json.Marshal(part)
		if err != nil {
			return fmt.Errorf("encode the plan: %w", err)
		}
		if bytes += len(data); bytes > maxAnswerBytes {
			return ErrTooLarge
		}
	}
	return nil
}

// qualifiedName matches "namespace/name", and the names of labels, resources and devices as a whole.
var qualifiedName = regexp.MustCompile(`[\w.-]+(/[\w.-]+)+`)

// Namespaces are those that have pods, claims or DaemonSets, which a reason may name.
type Namespaces map[string]bool

// NamespacesOf collects them from an input.
func NamespacesOf(in *simulate.Input) Namespaces {
	all := Namespaces{}
	for _, pod := range in.Pods {
		all[pod.Namespace] = true
	}
	for _, claim := range in.Claims {
		all[claim.Namespace] = true
	}
	for _, set := range in.DaemonSets {
		all[set.Namespace] = true
	}
	return all
}

// hide takes the names of objects that a viewer may not see out of a reason. It does so whether an
// object exists or not, as a reason may repeat a name that the viewer has guessed.
func (all Namespaces) hide(reason string, sees Viewer) string {
	return qualifiedName.ReplaceAllStringFunc(reason, func(name string) string {
		if namespace, _, _ := strings.Cut(name, "/"); all[namespace] && !sees(namespace) {
			return "(in another namespace)"
		}
		return name
	})
}

// hideIn does so for a copy of the candidates.
func (all Namespaces) hideIn(candidates []simulate.Candidate, sees Viewer) []simulate.Candidate {
	candidates = slices.Clone(candidates)
	for i := range candidates {
		candidates[i].Reason = all.hide(candidates[i].Reason, sees)
	}
	return candidates
}

// Why is like [WhyOf] with the answer's text, for everybody who may see the pod: it names no object of
// another namespace.
func (all Namespaces) Why(e *simulate.Explanation) *Why {
	return all.whyFor(e, why.Of(e, nil), func(namespace string) bool { return namespace == e.Namespace })
}

func (all Namespaces) whyFor(e *simulate.Explanation, answer *why.Answer, sees Viewer) *Why {
	own := *e
	own.Reason, own.Nodes, own.InstanceTypes = all.hide(e.Reason, sees), all.hideIn(e.Nodes, sees), all.hideIn(e.InstanceTypes, sees)
	w := WhyOf(&own)
	w.Text = new(all.textFor(answer, sees))
	return w
}

// textFor makes sentences only of what a viewer may know. The pods that the search has found are hidden
// by their fields. Only where an answer quotes the planner must names be looked for.
func (all Namespaces) textFor(answer *why.Answer, sees Viewer) why.Text {
	own := answer.For(sees)
	own.Problem = all.hide(own.Problem, sees)
	for _, places := range []*why.Places{&own.Nodes, &own.InstanceTypes} {
		places.Groups = slices.Clone(places.Groups)
		for i := range places.Groups {
			places.Groups[i].Detail = all.hide(places.Groups[i].Detail, sees)
		}
	}
	text := own.Text()
	for i := range text.Obstacles {
		text.Obstacles[i].Nodes = nil // They are not sent, and the text is kept.
	}
	return text
}
