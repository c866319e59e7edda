// Package pages lists Kubernetes objects with client-go's pager, so that few are in memory at once.
package pages

import (
	"context"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/pager"
)

// SliceLimit is the Limit for ResourceSlices, which are large.
const SliceLimit = 100

// Each visits the items that a client's List returns. A page has options.Limit items, or else 500.
// Each item is a copy, so a visitor that keeps one does not keep its page in memory.
func Each[T any, L runtime.Object](ctx context.Context, list func(context.Context, metav1.ListOptions) (L, error), options metav1.ListOptions, visit func(T)) error {
	return EachUntilError(ctx, list, options, func(item T) error {
		visit(item)
		return nil
	})
}

// All returns the items, of which prune keeps what is needed. The result is never nil.
func All[T any, L runtime.Object](ctx context.Context, list func(context.Context, metav1.ListOptions) (L, error), options metav1.ListOptions, prune func(T) T) ([]T, error) {
	all := []T{}
	err := Each(ctx, list, options, func(item T) { all = append(all, prune(item)) })
	return all, err
}

// EachUntilError is [Each] with a visitor that can fail.
func EachUntilError[T any, L runtime.Object](ctx context.Context, list func(context.Context, metav1.ListOptions) (L, error), options metav1.ListOptions, visit func(T) error) error {
	p := pager.New(func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
		return list(ctx, options)
	})
	p.PageBufferSize = 0 // The next page is still read meanwhile.

	return p.EachListItemWithAlloc(ctx, options, func(object runtime.Object) error {
		item, ok := object.(T)
		if !ok {
			return fmt.Errorf("the list has a %T in place of a %T", object, item)
		}
		return visit(item)
	})
}
