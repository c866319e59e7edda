// Package crds upgrades the project's CustomResourceDefinitions in a cluster, and never downgrades
// them: an older schema would prune the newer fields of stored objects.
package crds

import (
	"context"
	"fmt"
	"io/fs"
	"strconv"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/util/retry"
	"k8s.io/klog/v2"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

// manager is the field manager, also in Helm's hook. An operator that knows no revisions applies
// its CRDs under this name, and so removes the revision together with the schema that it stands for.
const manager = "apportion-operator"

// Apply applies the CustomResourceDefinition in each file, unless the cluster has a higher revision
// of it. It needs the permissions get and patch, and create for one that is missing.
func Apply(ctx context.Context, api client.Client, files fs.FS) error {
	return fs.WalkDir(files, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := fs.ReadFile(files, path)
		if err != nil {
			return err
		}
		var crd unstructured.Unstructured
		if err := yaml.Unmarshal(data, &crd); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		if err := retry.RetryOnConflict(retry.DefaultBackoff, func() error { return apply(ctx, api, crd.DeepCopy()) }); err != nil {
			return fmt.Errorf("CustomResourceDefinition %s: %w", crd.GetName(), err)
		}
		return nil
	})
}

func apply(ctx context.Context, api client.Client, crd *unstructured.Unstructured) error {
	var live unstructured.Unstructured
	live.SetGroupVersionKind(crd.GroupVersionKind())
	if err := api.Get(ctx, client.ObjectKeyFromObject(crd), &live); client.IgnoreNotFound(err) != nil {
		return err
	}
	ours, err := revision(crd)
	if err != nil {
		return err
	}
	theirs, err := revision(&live)
	if err != nil {
		return err
	}
	if theirs > ours {
		klog.FromContext(ctx).Info("Keeping a newer CustomResourceDefinition", "name", crd.GetName(), "revision", theirs, "ownRevision", ours)
		return nil
	}
	// The same revision is applied too: an older operator may have replaced the schema and left an
	// annotation that Helm owns.
	crd.SetResourceVersion(live.GetResourceVersion())
	return api.Apply(ctx, client.ApplyConfigurationFromUnstructured(crd), client.FieldOwner(manager), client.ForceOwnership)
}

// revision is 0 for a definition from before revisions.
func revision(crd *unstructured.Unstructured) (uint64, error) {
	text, found := crd.GetAnnotations()[fleet.AnnotationCRDRevision]
	if !found {
		return 0, nil
	}
	number, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("annotation %s is %q, not a number; correct or remove it", fleet.AnnotationCRDRevision, text)
	}
	return number, nil
}
