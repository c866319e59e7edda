package feed

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/gpumap"
	"apportion.dev/apportion/pkg/plan/catalog"
	"apportion.dev/apportion/pkg/plan/live"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/simulate/manifests"
	"apportion.dev/apportion/pkg/plan/simulate/typefile"
)

// ErrForbidden is for manifests that a viewer may not ask about.
var ErrForbidden = errors.New("you may not list pods there")

// Question is a change that somebody is considering.
type Question struct {
	Manifests []byte
	// Namespace is for objects without one.
	Namespace string
	Drain     []string
}

// WhatIf answers as "apportion simulate --cluster" does. It decodes the whole cluster, so callers
// should ask one question at a time.
func (f *Feed) WhatIf(ctx context.Context, q Question, sees gpumap.Viewer) (*gpumap.WhatIf, error) {
	o, err := f.cache.Objects(live.Common)
	if err != nil {
		return nil, err
	}
	files, err := manifests.Load([]string{"-"}, manifests.Options{
		Stdin: bytes.NewReader(q.Manifests), StdinName: "the manifests", Namespace: q.Namespace, PriorityClasses: o.PriorityClasses, Untrusted: true,
		MayBeEmpty: true, // A question may be about a drain alone.
	})
	if err != nil {
		return nil, err
	}
	// Objects in the manifests replace the cluster's, and so could leak information about them.
	for _, namespace := range append(probedNamespaces(files.Pods), files.UsedNamespaces...) {
		if !sees(namespace) {
			return nil, fmt.Errorf("namespace %.63s: %w", cmp.Or(namespace, "(all, by a namespaceSelector)"), ErrForbidden)
		}
	}
	templates, err := catalog.FromObjects(files.Templates)
	if err != nil {
		return nil, err
	}
	if o, err = f.cache.Objects(); err != nil {
		return nil, err
	}
	files.MergeInto(&o.Input)
	o.InstanceTypes = typefile.AddTemplates(f.options.InstanceTypes, templates, nil)
	plan, err := simulate.Make(ctx, &o.Input, simulate.Options{Now: time.Now(), Drain: q.Drain})
	if ctx.Err() != nil {
		return nil, ctx.Err() // The plan's error names the pod being placed, which may be anybody's.
	}
	if err != nil {
		return nil, err
	}
	answer := gpumap.WhatIfOf(f.options.Driver, &o.Input, plan, sees)
	answer.Warnings = append(files.Warnings(), plan.Warnings...)
	return answer, nil
}

// probedNamespaces returns the namespaces whose pods a plan could reveal through the affinities of
// the given pods. The empty name stands for all namespaces.
func probedNamespaces(pods []*corev1.Pod) (names []string) {
	var terms []corev1.PodAffinityTerm
	for _, pod := range pods {
		a := pod.Spec.Affinity
		if a != nil && a.PodAffinity != nil {
			terms = append(terms, a.PodAffinity.RequiredDuringSchedulingIgnoredDuringExecution...)
		}
		if a != nil && a.PodAntiAffinity != nil {
			terms = append(terms, a.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution...)
		}
	}
	for _, term := range terms {
		if names = append(names, term.Namespaces...); term.NamespaceSelector != nil {
			names = append(names, corev1.NamespaceAll)
		}
	}
	return names
}
