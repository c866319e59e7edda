package helmhook

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"
	"sigs.k8s.io/yaml"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

// definition is a CRD whose spec says where it came from.
func definition(annotations, origin string) []byte {
	return fmt.Appendf(nil, `{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition,
  metadata: {name: things.example.com, annotations: {%s}}, spec: {group: %s}}`, annotations, origin)
}

var secondRevision = fstest.MapFS{"things.yaml": {Data: definition("apportion.dev/crd-revision: '2'", "chart")}}

func installedCRD(t *testing.T, annotations string) *unstructured.Unstructured {
	t.Helper()
	var crd unstructured.Unstructured
	must(t, yaml.Unmarshal(definition(annotations, "cluster"), &crd))
	return &crd
}

func originOfCRD(t *testing.T, r Release) string {
	t.Helper()
	crd := installedCRD(t, "")
	if !exists(t, r, crd) {
		return ""
	}
	origin, _, err := unstructured.NestedString(crd.Object, "spec", "group")
	must(t, err)
	return origin
}

func TestCRDsAreUpgradedAndNeverDowngraded(t *testing.T) {
	for _, test := range []struct{ annotations, origin, err string }{
		{annotations: "", origin: "chart"},
		{annotations: "apportion.dev/crd-revision: '1'", origin: "chart"},
		{annotations: "apportion.dev/crd-revision: '2'", origin: "chart"},
		{annotations: "apportion.dev/crd-revision: '10'", origin: "cluster"},
		{"apportion.dev/crd-revision: new", "cluster", `CustomResourceDefinition things.example.com: annotation apportion.dev/crd-revision is "new", not a number; correct or remove it`},
	} {
		r := newRelease(t, interceptor.Funcs{}, installedCRD(t, test.annotations))
		err := r.PreUpgrade(t.Context(), plain(), secondRevision)
		if origin := originOfCRD(t, r); origin != test.origin || text(err) != test.err {
			t.Errorf("{%s}: the CRD is the %s's, want the %s's; error %v", test.annotations, origin, test.origin, err)
		}
	}
}

func TestARefusedUpgradeChangesNothing(t *testing.T) {
	r := newRelease(t, interceptor.Funcs{}, node("a"), node("b"), gpuFleet(), installedCRD(t, ""),
		claim("stays", "a", driver), claim("train", "b", driver), claim("of-a-nic", "b", "nic.example.com"))
	apply(t, r, managerOperator, plugin())
	before, after := plugin(), plugin()
	exists(t, r, before)

	err := r.PreUpgrade(t.Context(), plain(selects("name", "a")), secondRevision)
	if !strings.HasSuffix(text(err), "delete them first: team/train") {
		t.Errorf("error %v, want one that names team/train alone", err)
	}
	if !exists(t, r, after) || after.ResourceVersion != before.ResourceVersion || !exists(t, r, gpuFleet()) || originOfCRD(t, r) != "cluster" {
		t.Error("the DaemonSet, the GPUFleet or the CRD has changed")
	}
}

func TestTurningTheOperatorOnKeepsTheDaemonSet(t *testing.T) {
	r := newRelease(t, interceptor.Funcs{})
	apply(t, r, "helm-controller", plugin(selects("name", "a")))
	must(t, r.PreUpgrade(t.Context(), withFleet(fleet.GPUFleetSpec{}), fstest.MapFS{}))

	apply(t, r, managerOperator, plugin())
	set := plugin()
	if !exists(t, r, set) || set.Annotations["helm.sh/resource-policy"] != "keep" {
		t.Errorf("Helm would delete the DaemonSet: annotations %v", set.Annotations)
	}
	if selector := set.Spec.Template.Spec.NodeSelector; len(selector) > 0 {
		t.Errorf("the operator could not remove Flux's selector %v", selector)
	}
}

// Argo CD and Helm 3 patch. Once the operator was turned off, they have applied fields too.
func TestTheOperatorCanRemoveWhatAnInstallerPatchedIn(t *testing.T) {
	const argo = "argocd-controller"
	for name, install := range map[string]func(*testing.T, Release){
		"created": func(t *testing.T, r Release) { must(t, r.API.Create(t.Context(), plugin(), client.FieldOwner(argo))) },
		"applied": func(t *testing.T, r Release) { apply(t, r, argo, plugin()) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRelease(t, interceptor.Funcs{})
			install(t, r)
			must(t, r.API.Patch(t.Context(), plugin(selects("name", "a")), client.MergeFrom(plugin()), client.FieldOwner(argo)))

			must(t, r.PreUpgrade(t.Context(), withFleet(fleet.GPUFleetSpec{}), fstest.MapFS{}))
			apply(t, r, managerOperator, plugin())

			if set := plugin(); !exists(t, r, set) || len(set.Spec.Template.Spec.NodeSelector) > 0 {
				t.Errorf("the DaemonSet is gone, or still has the selector %v", set.Spec.Template.Spec.NodeSelector)
			}
		})
	}
}

func TestTurningTheOperatorOffLeavesNoFleetAndNoOwner(t *testing.T) {
	r := newRelease(t, interceptor.Funcs{}, gpuFleet())
	owned := func(set *appsv1.DaemonSet) {
		set.OwnerReferences = []metav1.OwnerReference{{APIVersion: fleet.GroupVersion.String(), Kind: "GPUFleet", Name: fleet.FleetName, UID: "1"}}
		set.Annotations = map[string]string{"helm.sh/resource-policy": "keep", "argocd.argoproj.io/sync-options": "Prune=false"}
	}
	apply(t, r, managerOperator, plugin(owned, selects(fleet.LabelProfile, "none")))
	apply(t, r, managerOperator, plugin(owned, ofProfile("big")))
	must(t, r.PreUpgrade(t.Context(), plain(), fstest.MapFS{}))

	if exists(t, r, gpuFleet()) || exists(t, r, plugin(ofProfile("big"))) {
		t.Error("the GPUFleet or the profile's DaemonSet is left")
	}
	set := plugin()
	if !exists(t, r, set) || len(set.OwnerReferences)+len(set.Annotations)+len(set.Spec.Template.Spec.NodeSelector) > 0 {
		t.Errorf("the DaemonSet is gone or has something of the operator: %+v", set)
	}
	// Helm's next write must not conflict.
	apply(t, r, managerHelm, plugin(selects("name", "a")))
}
