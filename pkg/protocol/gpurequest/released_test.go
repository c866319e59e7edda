package gpurequest

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/testing/samples"
)

func TestAPodThatAReleaseTranslated(t *testing.T) {
	var (
		stored   *corev1.Pod
		template resourceapi.ResourceClaimTemplate
	)
	if err := errors.Join(json.Unmarshal(samples.Read(t, "606a82f/pod.json"), &stored), json.Unmarshal(samples.Read(t, "606a82f/template.json"), &template)); err != nil {
		t.Fatal(err)
	}
	stored.Spec.NodeName = "" // A backup tool removes it, so that the pod is scheduled again.
	in := installed(t, "{}")

	t.Run("is restored with the same template", func(t *testing.T) {
		rebuilt, err := in.Rebuild(stored, stored.Spec.ResourceClaims[0], false)
		if rebuilt == nil || rebuilt.Name != template.Name {
			t.Fatalf("got %v and %v, want the template %s", rebuilt, err, template.Name)
		}
		if diff := cmp.Diff(template.Spec, rebuilt.Spec) + cmp.Diff(stored, translated(t, in, stored).Pod); diff != "" {
			t.Error(diff)
		}
	})

	t.Run("can be applied again", func(t *testing.T) {
		update := stored.DeepCopy()
		for i, limits := range []string{"MEMORY: 2500Mi, GPU: 1", "PARTITION: 10Gi"} {
			written := podOf(t, "", "", limits).Spec.Containers[0].Resources.Limits
			update.Spec.Containers[i].Resources = corev1.ResourceRequirements{Limits: written, Requests: written.DeepCopy()}
		}
		if diff := cmp.Diff(stored, Reapply(stored, update), cmpopts.EquateEmpty()); diff != "" {
			t.Error(diff)
		}
	})
}

// Since 0.6.0, a count of eight has no alternatives, and a pod keeps zeros for the defaults of a LimitRange.
// That release also gave a smaller init container its own share. Since 0.7.0, a pod can be spread,
// and since 0.16.0, also one with a share.
func TestPodsOfLaterReleases(t *testing.T) {
	in := installed(t, `{"hami": true}`)
	for name, limits := range map[string]string{
		"92dca42/eight-gpus": "GPU: 8", "92dca42/limit-range": "MEMORY: 2500Mi, GPU: 1", "92dca42/smaller-init": "MEMORY: 12Gi",
		"e74c5e7/spread": "GPU: 1", "e74c5e7/smaller-init": "MEMORY: 12Gi", "9fb8d10/all-cores": "GPUmem: 8000, GPUcores: 100",
		"27d9588/all-memory": "GPUmem-percentage: 100", "7d9ce34c/spread-share": "MEMORY: 20Gi",
	} {
		t.Run(name, func(t *testing.T) {
			var stored *corev1.Pod
			if err := json.Unmarshal(samples.Read(t, name+"-pod.json"), &stored); err != nil {
				t.Fatal(err)
			}

			rebuilt, err := in.Rebuild(stored, stored.Spec.ResourceClaims[0], true)
			if err != nil {
				t.Fatal(err)
			}
			samples.Whole(t, samples.Read(t, name+"-template.json"), rebuilt)
			if diff := cmp.Diff(stored, translated(t, in, stored).Pod); diff != "" {
				t.Errorf("a restore changes the pod (-stored +restored):\n%s", diff)
			}

			update := stored.DeepCopy()
			written := podOf(t, "", "", limits).Spec.Containers[0].Resources.Limits
			update.Spec.Containers[0].Resources = corev1.ResourceRequirements{Limits: written, Requests: written.DeepCopy()}
			if diff := cmp.Diff(stored, Reapply(stored, update), cmpopts.EquateEmpty()); diff != "" {
				t.Errorf("a second apply changes the pod (-stored +applied):\n%s", diff)
			}
		})
	}
}

// The releases differ in which counts prefer linked GPUs, and in what a smaller init container gets.
func TestEachReleasedLayoutIsRebuilt(t *testing.T) {
	in := installed(t, "{}")
	manifest := podOf(t, "", withInit("MEMORY: 1Gi"), "MEMORY: 2Gi")
	for name, count := range map[string]string{"two": "GPU: 2", "eight": "GPU: 8"} {
		c := podOf(t, "", "", count).Spec.Containers[0]
		c.Name = name
		manifest.Spec.Containers = append(manifest.Spec.Containers, c)
	}
	slices.SortFunc(manifest.Spec.Containers, func(a, b corev1.Container) int { return strings.Compare(a.Name, b.Name) })

	for release, o := range map[string]options{"0.5.0": {counts: true, linked: 32}, "0.6.0": {counts: true, linked: 7}} {
		l, refusal := in.layOut(manifest, o)
		if refusal != nil {
			t.Fatal(refusal)
		}
		template, err := in.template("", l.claim)
		pod := manifest.DeepCopy()
		if err := errors.Join(err, l.record.annotate(pod)); err != nil {
			t.Fatal(err)
		}
		pod.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: l.name, ResourceClaimTemplateName: &template.Name}}

		if rebuilt, err := in.Rebuild(pod, pod.Spec.ResourceClaims[0], true); err != nil || !cmp.Equal(rebuilt, template) {
			t.Errorf("%s: the template is rebuilt as %v, %v", release, rebuilt, err)
		}
	}
}

func TestARestoredPodWithAllOfHAMisCoresKeepsItsShare(t *testing.T) {
	in := installed(t, `{"hami": true}`)
	pod := podOf(t, "", "", "GPUmem: 8000, GPUcores: 100")
	pod.Spec.InitContainers = podOf(t, "", "", "GPUmem: 1000").Spec.Containers
	pod.Spec.InitContainers[0].Name = "init"

	l, refusal := in.layOut(pod, options{linked: 7, reuseLarger: true}) // 0.7.0
	if refusal != nil {
		t.Fatal(refusal)
	}
	template, err := in.template(pod.Namespace, l.claim)
	if err := errors.Join(err, l.record.annotate(pod)); err != nil {
		t.Fatal(err)
	}
	pod.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: l.name, ResourceClaimTemplateName: &template.Name}}

	rebuilt, err := in.Rebuild(pod, pod.Spec.ResourceClaims[0], false)
	if err != nil || !cmp.Equal(rebuilt, template) || rebuilt.Spec.Spec.Devices.Requests[0].Exactly.Capacity == nil {
		t.Errorf("the template is rebuilt as %v, %v", rebuilt, err)
	}
}
