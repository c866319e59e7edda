package controller

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/plan/provision"
)

const (
	// StateName is the ConfigMap with the pauses. Deleting it ends them.
	StateName = Name + "-pauses"
	stateKey  = "pauses.json"
	// checkInterval is how often the ConfigMap is looked for while there are pauses.
	checkInterval = 10 * time.Second
)

// store keeps a provisioner's record in a ConfigMap.
type store struct {
	provisioner *provision.Provisioner
	// client is nil if nothing is stored.
	client typedcorev1.ConfigMapInterface
	// checked is when the ConfigMap was last read, and exists whether it was there or written since.
	checked time.Time
	exists  bool
	// written is the record that needs no storing.
	written string
}

// read restores the provisioner at first, and later ends its pauses if the ConfigMap has been deleted.
func (s *store) read(ctx context.Context, now time.Time) error {
	first := s.checked.IsZero()
	offerings, workloads := s.provisioner.Paused(now)
	if s.client == nil || !first && (!s.exists || offerings+workloads == 0 || now.Sub(s.checked) < checkInterval) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	found, err := s.client.Get(ctx, StateName, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err) && !first:
		s.deleted(ctx)
	case apierrors.IsNotFound(err), apierrors.IsForbidden(err):
		// Without the right, pods still get nodes; each write then fails and is reported.
	case err != nil:
		return fmt.Errorf("read ConfigMap %s: %w", StateName, err)
	case first:
		s.exists = true
		if err := s.provisioner.Restore(now, []byte(found.Data[stateKey])); err != nil {
			klog.FromContext(ctx).Error(err, "Pauses start from scratch", "configMap", klog.KObj(found))
		}
	}
	s.checked = now
	if !first {
		return nil
	}
	record, err := s.provisioner.Record()
	s.written = string(record)
	return err
}

func (s *store) deleted(ctx context.Context) {
	klog.FromContext(ctx).Info("All pauses end, as their ConfigMap was deleted", "configMap", StateName)
	s.provisioner.EndPauses()
	s.exists, s.written = false, ""
}

// write stores the provisioner's record if it has changed.
func (s *store) write(ctx context.Context) error {
	if s.client == nil {
		return nil
	}
	record, err := s.provisioner.Record()
	if err != nil || string(record) == s.written {
		return err
	}
	request, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	state := &corev1.ConfigMap{Name: StateName, Data: map[string]string{stateKey: string(record)}}
	if !s.exists {
		_, err = s.client.Create(request, state, metav1.CreateOptions{})
	}
	if s.exists || apierrors.IsAlreadyExists(err) {
		if _, err = s.client.Update(request, state, metav1.UpdateOptions{}); apierrors.IsNotFound(err) {
			s.deleted(ctx)
			return s.write(ctx)
		}
	}
	if err != nil {
		return fmt.Errorf("store the pauses in ConfigMap %s, without which a restart ends them: %w", StateName, err)
	}
	s.exists, s.written = true, string(record)
	return nil
}
