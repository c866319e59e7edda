package podstatus

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// Refusal says why a container was not started.
type Refusal struct {
	// By is "container runtime" or "kubelet".
	By        string
	Container string
	// Cause is their own message, which can contain a user's command.
	Cause string
}

// refusalReasons are those of the kubelet, containerd and cri-dockerd for a container that never ran.
var refusalReasons = []string{"CreateContainerError", "RunContainerError", "StartError", "ContainerCannotRun"}

// preamble is what the kubelet, the kubelet plugin, containerd and runc put before the cause of a failure.
var preamble = regexp.MustCompile(`^(([Ff]ailed to )?prepare dynamic resources: |NodePrepareResources( failed for ResourceClaim \S+)?: |prepare claim \S+: |` +
	`rpc error: code = \w+ desc = |error killing pod: |failed to create (containerd|shim) task: |OCI runtime create failed: |runc create failed: |` +
	`unable to start container process: |error during container init: )+`)

// Cause is a message about a pod without its preamble.
func Cause(message string) string { return preamble.ReplaceAllString(message, "") }

// RefusalOf returns why the container runtime has refused one of a pod's containers, or the kubelet
// for a lost claim. It is nil if neither has refused one, or if the container has run since.
func RefusalOf(pod *corev1.Pod) *Refusal {
	const runtime = "container runtime"
	for _, status := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		waiting := cmp.Or(status.State.Waiting, &corev1.ContainerStateWaiting{})
		if slices.Contains(refusalReasons, waiting.Reason) {
			return &Refusal{By: runtime, Container: status.Name, Cause: Cause(waiting.Message)}
		}

		// The same reason also stands for a missing Secret, and no field tells the two apart.
		if waiting.Reason == "CreateContainerConfigError" && strings.Contains(waiting.Message, "unable to get claim info") {
			return &Refusal{By: "kubelet", Container: status.Name, Cause: waiting.Message}
		}

		// During the kubelet's back-off, only the last state has the message.
		end := cmp.Or(status.State.Terminated, status.LastTerminationState.Terminated)
		if status.State.Running == nil && end != nil && slices.Contains(refusalReasons, end.Reason) {
			return &Refusal{By: runtime, Container: status.Name, Cause: Cause(end.Message)}
		}
	}
	return nil
}

// No field tells a wrong command from a failed hook, so these are the words of runc, crun and containerd.
var (
	wrongCommand = regexp.MustCompile(`exec: "|executable file|no command specified`)
	failedHook   = regexp.MustCompile(`hook #\d|error executing hook`)
)

// IsWrongCommand reports whether the container's own command cannot be run. A hook that cannot run a
// program may use the same words.
func (r *Refusal) IsWrongCommand() bool {
	return wrongCommand.MatchString(r.Cause) && !failedHook.MatchString(r.Cause)
}

// String quotes the refusal for use inside a sentence.
func (r *Refusal) String() string { return "the " + r.quote() }

// Sentence quotes the refusal as a sentence without its period.
func (r *Refusal) Sentence() string { return "The " + r.quote() }

func (r *Refusal) quote() string {
	return fmt.Sprintf("%s refused container %s: %.1500q", r.By, r.Container, r.Cause)
}
