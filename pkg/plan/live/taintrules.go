package live

import (
	"context"
	"errors"
	"fmt"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/api/resource/v1beta2"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes"

	"apportion.dev/apportion/pkg/util/pages"
)

// ListTaintRules returns the DeviceTaintRules. A cluster that does not serve them has none.
func ListTaintRules(ctx context.Context, c kubernetes.Interface) ([]*resourceapi.DeviceTaintRule, error) {
	var rules []*resourceapi.DeviceTaintRule
	err := pages.Each(ctx, taintRules{c}.List, metav1.ListOptions{}, func(rule *resourceapi.DeviceTaintRule) { rules = append(rules, rule) })
	if err != nil && !apierrors.IsNotFound(err) {
		return nil, fmt.Errorf("list DeviceTaintRules: %w", err)
	}
	return rules, nil
}

// taintRules reads DeviceTaintRules as v1, or else as v1beta2, which is what Kubernetes 1.36 serves.
type taintRules struct{ client kubernetes.Interface }

func (r taintRules) List(ctx context.Context, o metav1.ListOptions) (*resourceapi.DeviceTaintRuleList, error) {
	list, err := r.client.ResourceV1().DeviceTaintRules().List(ctx, o)
	if !apierrors.IsNotFound(err) {
		return list, err
	}

	beta, err := r.client.ResourceV1beta2().DeviceTaintRules().List(ctx, o)
	if err != nil {
		return nil, err
	}
	list = &resourceapi.DeviceTaintRuleList{}
	return list, convert(beta, list)
}

func (r taintRules) Watch(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
	events, err := r.client.ResourceV1().DeviceTaintRules().Watch(ctx, o)
	if !apierrors.IsNotFound(err) {
		return events, err
	}

	if events, err = r.client.ResourceV1beta2().DeviceTaintRules().Watch(ctx, o); err != nil {
		return nil, err
	}
	return watch.Filter(events, func(event watch.Event) (watch.Event, bool) {
		beta, isRule := event.Object.(*v1beta2.DeviceTaintRule)
		if !isRule {
			return event, true
		}

		rule := &resourceapi.DeviceTaintRule{}
		if err := convert(beta, rule); err != nil {
			return watch.Event{Type: watch.Error, Object: &apierrors.NewInternalError(err).ErrStatus}, true
		}
		return watch.Event{Type: event.Type, Object: rule}, true
	}), nil
}

// convert relies on both versions having the same fields, with the same numbers.
func convert(from interface{ Marshal() ([]byte, error) }, to interface{ Unmarshal([]byte) error }) error {
	data, err := from.Marshal()
	return errors.Join(err, to.Unmarshal(data))
}
