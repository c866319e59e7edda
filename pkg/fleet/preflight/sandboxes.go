package preflight

import (
	"cmp"
	"context"
	"regexp"

	corev1 "k8s.io/api/core/v1"
	nodev1 "k8s.io/api/node/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/util/pages"
)

// sandboxHandler matches the usual names of the handlers for gVisor and Kata Containers.
var sandboxHandler = regexp.MustCompile(`gvisor|runsc|kata`)

// readHandlers accepts a role without the permission, because a RuntimeClass is mostly named after its handler.
func (r *reader) readHandlers(ctx context.Context) {
	r.Handlers = map[string]string{}
	err := pages.Each(ctx, r.typed.NodeV1().RuntimeClasses().List, metav1.ListOptions{}, func(class *nodev1.RuntimeClass) { r.Handlers[class.Name] = class.Handler })
	if !apierrors.IsForbidden(err) {
		r.exists(RuntimeClasses, err)
	}
}

func (c *cluster) sandboxes() []Finding {
	pods := refs("Pod", c.affectedPods(), func(pod *corev1.Pod) bool {
		class := ptr.Deref(pod.Spec.RuntimeClassName, "")
		return !ptr.Deref(pod.Spec.HostUsers, true) || sandboxHandler.MatchString(cmp.Or(c.Handlers[class], class))
	})
	return found(c.blocksMigration(), pods, "These GPU pods have hostUsers: false, or run in gVisor or Kata Containers. Apportion supports none of these.",
		"Remove the setting, or "+keepTheirNodes)
}
