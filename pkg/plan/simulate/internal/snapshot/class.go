package snapshot

import (
	"crypto/sha256"
	"encoding/json"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/plan/simulate/internal/podclaims"
	"apportion.dev/apportion/pkg/plan/simulate/internal/volumes"
)

// Class is a set of pods that are interchangeable, except for their rules on where other pods are.
type Class struct {
	Number int
	Family *Family
	// Pods counts them.
	Pods int
	// Problem says why none of them can go anywhere, and TimedOut why they were given up after they had
	// spent their time.
	Problem, TimedOut string
	spent             time.Duration
}

// Family is the classes that differ only in their namespaces, their volumes and their requests for CPU,
// memory and the like.
type Family struct{ Number, Classes int }

// ClassOf finds or makes a pod's class.
func (s *Snapshot) ClassOf(pod *PodInfo) *Class {
	family := s.familyOf(pod)
	key := keyOf(pod, struct {
		Family             int
		Namespace, Problem string
		Requests           corev1.ResourceList
		Volumes            []volumes.Attachment
	}{family.Number, pod.Name.Namespace, pod.Problem, pod.Load.Requests, pod.Load.Volumes})
	if s.classes[key] == nil {
		s.classes[key] = &Class{Number: len(s.classes), Family: family}
		family.Classes++
	}
	s.classes[key].Pods++
	return s.classes[key]
}

func (s *Snapshot) familyOf(pod *PodInfo) *Family {
	type claim struct {
		// Name is set for a claim that has devices or other users, and Spec for any other.
		Name string
		Spec *resourceapi.ResourceClaimSpec
	}
	alike := struct {
		Claims      []claim
		Extended    corev1.ResourceList
		Selectors   []*corev1.NodeSelector
		Tolerations []corev1.Toleration
		Ports       []corev1.ContainerPort
		Features    []string
	}{nil, ExtendedRequests(pod), pod.Selectors, pod.Pod.Spec.Tolerations, pod.Load.Ports, pod.features}
	for _, own := range pod.Claims {
		if own.Status.Allocation != nil || s.Claims.Users(own) > 1 {
			alike.Claims = append(alike.Claims, claim{Name: podclaims.NameOf(own).String()})
		} else {
			alike.Claims = append(alike.Claims, claim{Spec: &own.Spec})
		}
	}
	if pod.ExtendedClaim != nil {
		alike.Claims = append(alike.Claims, claim{Spec: &pod.ExtendedClaim.Spec})
	}
	key := keyOf(pod, alike)
	if s.families[key] == nil {
		s.families[key] = &Family{Number: len(s.families)}
	}
	return s.families[key]
}

// ExtendedRequests are a pod's requests for the resources that DeviceClasses serve.
func ExtendedRequests(pod *PodInfo) corev1.ResourceList {
	requests := corev1.ResourceList{}
	for _, name := range pod.Extended {
		requests[name] = pod.Load.Requests[name]
	}
	return requests
}

// digest stands for some of a pod's properties.
type digest [sha256.Size]byte

func keyOf[T any](pod *PodInfo, properties T) digest {
	text, err := json.Marshal(properties)
	if err != nil {
		text = []byte(pod.Name.String()) // Then it is like no other.
	}
	return sha256.Sum256(text)
}
