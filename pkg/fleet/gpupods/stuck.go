package gpupods

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/ownership"
	"apportion.dev/apportion/pkg/protocol/nodeproblem"
	"apportion.dev/apportion/pkg/util/podstatus"
)

// Suspect is a pod with claims whose status shows that it has not started or ended in time. Its
// Events decide whether it is reported.
type Suspect struct {
	Namespace, Name, Node string
	uid                   types.UID
	symptom               symptom
	since                 time.Time
	// hasRun is true if the pod has started before.
	hasRun  bool
	refusal *podstatus.Refusal
	// claims have the driver's devices, and hasOtherDevices is true if the pod has another driver's too.
	driver          string
	claims          []*resourceapi.ResourceClaim
	hasOtherDevices bool
}

// SuspectOf returns nil unless the pod has had a symptom since the time before.
func SuspectOf(pod *corev1.Pod, before time.Time) *Suspect {
	symptom, since := symptomOf(pod)
	if !ownership.HasClaims(pod) || symptom == none || since.After(before) {
		return nil
	}
	return &Suspect{
		Namespace: pod.Namespace, Name: pod.Name, Node: pod.Spec.NodeName, uid: pod.UID,
		symptom: symptom, since: since, hasRun: pod.Status.Phase == corev1.PodRunning, refusal: podstatus.RefusalOf(pod),
	}
}

// FindClaims notes the pod's claims, and reports whether they have a device of the driver.
func (s *Suspect) FindClaims(reserved Reservations, driver string) bool {
	s.driver = driver
	for _, claim := range reserved[s.uid] {
		for _, result := range claim.Status.Allocation.Devices.Results {
			if result.Driver != driver {
				s.hasOtherDevices = true
			} else if !slices.Contains(s.claims, claim) {
				s.claims = append(s.claims, claim)
			}
		}
	}
	return len(s.claims) > 0
}

// The reasons of the kubelet's Events about a pod's sandbox.
const (
	failedPrepare = "FailedPrepareDynamicResources"
	failedKill    = "FailedKillPod"
)

// telling are the reasons that say why a pod lacks a sandbox, or does not end.
var telling = []string{
	"NetworkNotReady", "FailedAttachVolume", "FailedMapVolume", "FailedMount", "VolumePermissionChangeInProgress",
	failedPrepare, "FailedCreatePodSandBox", failedKill, nodeproblem.UnprepareFailed,
}

// EventSelector is a field selector that leaves out the frequent Events which [Events.Add] would ignore.
const EventSelector = "type=Warning,reason!=FailedScheduling,reason!=BackOff,reason!=Unhealthy,reason!=Failed,reason!=MemoryNotEnforced"

// subject is what an Event is about. A tenant can write any UID, but only in its own namespace.
type subject struct {
	namespace string
	uid       types.UID
}

// Events has the latest telling Event of each suspect and of each of its claims.
type Events map[subject]*corev1.Event

// EventsFor returns the place for the suspects' Events. It is empty if no Event matters.
func EventsFor(suspects []*Suspect) Events {
	events := Events{}
	for _, s := range suspects {
		if s.symptom == containerRefused {
			continue
		}
		events[subject{s.Namespace, s.uid}] = nil
		for _, claim := range s.claims {
			events[subject{s.Namespace, claim.UID}] = nil
		}
	}
	return events
}

// Add keeps an Event if it matters.
func (e Events) Add(event corev1.Event) {
	key := subject{event.Namespace, event.InvolvedObject.UID}
	before, wanted := e[key]
	if wanted && slices.Contains(telling, event.Reason) && (before == nil || before.LastTimestamp.Before(&event.LastTimestamp)) {
		e[key] = &event
	}
}

// Incomplete says that not all Events were read, so that a missing one means nothing.
func (e Events) Incomplete() {
	maps.DeleteFunc(e, func(_ subject, event *corev1.Event) bool { return event == nil })
}

// find returns the latest Event about a suspect or its claim, if that Event has the reason and is
// not older than the symptom. The first failure can precede the status that shows it, hence the margin.
func (e Events) find(s *Suspect, uid types.UID, reason string) *corev1.Event {
	event := e[subject{s.Namespace, uid}]
	if event == nil || event.Reason != reason || event.LastTimestamp.Time.Before(s.since.Add(-time.Minute)) {
		return nil
	}
	return event
}

// Stuck is a pod that is reported.
type Stuck struct {
	*Suspect
	// Summary completes a sentence about the pod, and Quote follows it. Neither is escaped.
	Summary, Quote string
	// QuotesRuntime is true if the quote is the container runtime's, and so can contain a user's command.
	QuotesRuntime bool
	// CannotEnd is false for a pod that cannot start.
	CannotEnd bool
	// Problem is true if a tenant cannot have caused it by writing a pod, a claim or an Event.
	Problem bool
}

const noEvent = "No Event was found that says why; read the kubelet's log on the node"

// endingTime is how long a node that works may take to end a pod.
const endingTime = 30 * time.Second

// MayBeEnding reports whether nothing shows yet that the pod is stuck: every pod looks so for a moment
// while it ends.
func (s Stuck) MayBeEnding(now time.Time) bool {
	return s.Quote == noEvent && now.Sub(s.since) < endingTime
}

// Diagnose returns false for a pod that cannot start for a cause that has nothing to do with devices,
// such as a missing Secret.
func (s *Suspect) Diagnose(events Events) (_ Stuck, stuck bool) {
	since := s.since.UTC().Format(time.RFC3339)
	if s.symptom == containerRefused {
		return Stuck{Suspect: s, Summary: "has not been ready since " + since + eitherCause, Quote: s.refusal.Sentence(), QuotesRuntime: true}, true
	}
	if why := s.whyNoSandbox(events); why != "" {
		return Stuck{Suspect: s, Summary: "has been unable to start since " + since, Quote: why}, true
	}

	pod := Stuck{Suspect: s, CannotEnd: true, Summary: "has been unable to end since " + since + ", and keeps its GPUs"}
	// The status of a pod that the kubelet evicts, or stops at its deadline, does not show that it should end.
	mayAwaitUnprepare := s.symptom == notReleased || (s.symptom == noSandbox && s.hasRun)
	for _, claim := range s.claims {
		if e := events.find(s, claim.UID, nodeproblem.UnprepareFailed); e != nil && mayAwaitUnprepare {
			pod.Quote = quote("Its claim's", e)
			pod.Problem = s.symptom == notReleased
			return pod, true
		}
	}

	// A pod that should have ended keeps its GPUs, so it is reported whatever the cause is.
	pod.Quote = noEvent
	if e := events.find(s, s.uid, failedKill); e != nil {
		pod.Quote = quote("Its", e)
		pod.QuotesRuntime = true
	}
	return pod, s.symptom != noSandbox
}

// whyNoSandbox is empty unless the pod's claims may be what keeps it from starting.
func (s *Suspect) whyNoSandbox(events Events) string {
	if s.symptom != noSandbox {
		return ""
	}
	if e := events.find(s, s.uid, failedPrepare); e != nil && s.concernsDriver(e.Message) && !s.preparedAfter(e.LastTimestamp.Time) {
		return quote("Its", e)
	}

	// The kubelet drops a pod's Events when it has too many, and the last one expires after an hour.
	if e, allRead := events[subject{s.Namespace, s.uid}]; allRead && e == nil && !s.hasRun && !s.preparedAfter(time.Time{}) {
		return noEvent
	}
	return ""
}

// preparedAfter reports whether the status of each of the pod's claims shows that it was prepared after a time.
func (s *Suspect) preparedAfter(t time.Time) bool {
	isReady := func(device resourceapi.AllocatedDeviceStatus) bool {
		ready := meta.FindStatusCondition(device.Conditions, "Ready")
		return ready != nil && ready.Status == metav1.ConditionTrue && ready.LastTransitionTime.After(t)
	}
	return !slices.ContainsFunc(s.claims, func(c *resourceapi.ResourceClaim) bool { return !slices.ContainsFunc(c.Status.Devices, isReady) })
}

const eitherCause = ". The cause can be in the pod or on the node"

func quote(owner string, e *corev1.Event) string {
	return fmt.Sprintf("%s Event %s says: %.1000q", owner, e.Reason, podstatus.Cause(e.Message))
}

// concernsDriver reads the kubelet's message, because its Event has no field for the driver or the claim.
func (s *Suspect) concernsDriver(message string) bool {
	namesClaim := func(claim *resourceapi.ResourceClaim) bool {
		return strings.Contains(message, "ResourceClaim "+claim.Name+":")
	}
	return !s.hasOtherDevices || strings.Contains(message, "driver "+s.driver+" ") || slices.ContainsFunc(s.claims, namesClaim)
}

// InTurns orders the pods so that namespaces take turns, and none can push another off a short
// list. Problems come first in each namespace and in each turn, so the first pod has one if any has.
func InTurns(pods []Stuck) []Stuck {
	pods = slices.SortedStableFunc(slices.Values(pods), func(a, b Stuck) int {
		return cmp.Or(cmp.Compare(a.rank(), b.rank()), a.since.Compare(b.since))
	})
	return takeTurns(pods, func(pod Stuck) string { return pod.Namespace })
}

// takeTurns puts the first item of each namespace before any second one, and otherwise keeps the order.
func takeTurns[T comparable](items []T, namespace func(T) string) []T {
	turn := map[T]int{}
	ofNamespace := map[string]int{}
	for _, item := range items {
		turn[item] = ofNamespace[namespace(item)]
		ofNamespace[namespace(item)]++
	}
	slices.SortStableFunc(items, func(a, b T) int { return cmp.Compare(turn[a], turn[b]) })
	return items
}

func (s Stuck) rank() int {
	if s.Problem {
		return 0
	}
	return 1
}
