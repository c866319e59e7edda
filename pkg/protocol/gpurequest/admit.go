package gpurequest

import (
	"cmp"
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
)

// mostGenerated bounds the work for one pod. Each of two webhooks is called at most twice, and adds one claim.
const mostGenerated = 4

// Stored returns the requests of the claim or the template that an entry of a pod names. They are nil if
// it does not exist.
type Stored func(corev1.PodResourceClaim) (*resourceapi.DeviceClaim, error)

// Admitted is a new pod after admission.
type Admitted struct {
	Result
	// Templates are the generated templates that must exist for it.
	Templates []*resourceapi.ResourceClaimTemplate
	// Mismatch is not empty if the pod's record does not describe a template that the pod names. The
	// record was then edited, or the template was generated under other settings.
	Mismatch string
}

// Admit does all that admission does to a new pod, for the webhook and for plans: it restores the templates
// of an earlier conversion, converts the requests, and checks the pod's own claims. It changes no argument.
func (in *Installation) Admit(pod *corev1.Pod, counts bool, stored Stored) (Admitted, error) {
	a, err := in.restoreTemplates(pod, counts, stored)
	if err != nil {
		return Admitted{}, err
	}
	if a.Result, err = in.Translate(a.Pod, counts); err != nil {
		return Admitted{}, err
	}
	if a.Template != nil {
		a.Templates = append(a.Templates, a.Template)
	}

	var failure error
	refusal := in.checkClaims(a.Pod, func(entry corev1.PodResourceClaim) *resourceapi.DeviceClaim {
		for _, template := range a.Templates {
			if in.Generated(entry) && template.Name == *entry.ResourceClaimTemplateName {
				return &template.Spec.Spec.Devices
			}
		}
		devices, err := stored(entry)
		failure = cmp.Or(failure, err)
		return devices
	})
	return a, cmp.Or(failure, refusal)
}

// restoreTemplates returns the generated templates that a pod already names. A backup cannot restore them,
// because their names are reserved.
func (in *Installation) restoreTemplates(pod *corev1.Pod, counts bool, stored Stored) (Admitted, error) {
	a := Admitted{Pod: pod}
	generated := 0
	for i, claim := range pod.Spec.ResourceClaims {
		if !in.Generated(claim) {
			continue
		}
		if pod.Spec.NodeName != "" {
			return a, errors.New("only the scheduler can allocate the pod's GPU request: remove spec.nodeName, or replace it with a nodeSelector")
		}
		if generated++; generated > mostGenerated {
			return a, fmt.Errorf("the pod names more than %d generated ResourceClaimTemplates: create it from its original manifest", mostGenerated)
		}

		template, err := in.Rebuild(pod, claim, counts)
		switch {
		case template != nil:
			a.Pod = a.Pod.DeepCopy()
			a.Pod.Spec.ResourceClaims[i].ResourceClaimTemplateName = &template.Name
			a.Templates = append(a.Templates, template)
		case err == nil:
			err = in.keepTemplate(&a, claim, stored)
		}
		if err != nil {
			return a, fmt.Errorf("the pod's GPU request cannot be restored; create the pod from its original manifest, or let its controller replace it: %w", err)
		}
	}
	return a, nil
}

// keepTemplate accepts a template that cannot be generated here, if it still exists.
func (in *Installation) keepTemplate(a *Admitted, claim corev1.PodResourceClaim, stored Stored) error {
	ofCounts, err := in.Rebuild(a.Pod, claim, true)
	if ofCounts == nil && a.Pod.Annotations[RecordAnnotation] != "" {
		a.Mismatch = fmt.Sprintf("its annotation %s does not match its ResourceClaimTemplate %.253s", RecordAnnotation, *claim.ResourceClaimTemplateName)
	}

	devices, storedErr := stored(claim)
	if err := cmp.Or(err, storedErr); err != nil || devices != nil {
		return err
	}
	return errors.New(cmp.Or(a.Mismatch, "its ResourceClaimTemplate was not found"))
}
