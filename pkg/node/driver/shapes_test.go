package driver

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	drapb "k8s.io/kubelet/pkg/apis/dra/v1"

	"apportion.dev/apportion/pkg/gpu/migoutputs"
	"apportion.dev/apportion/pkg/gpu/products"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

// cardShape is how a card can be partitioned. Its other facts are those of a product.
type cardShape struct {
	name, product string
	mig           products.MIG
	// guestOf is the profile that backs a vGPU.
	guestOf string
}

const placementsAssumed = " with assumed placements"

func cardShapes(t *testing.T) (shapes []cardShape) {
	rows := migoutputs.Read(t)
	for _, p := range products.All() {
		if p.MIG == nil {
			continue
		}
		shape := cardShape{name: p.Name, product: p.Name, mig: *p.MIG}
		if !slices.ContainsFunc(rows, func(r migoutputs.Row) bool { return r["catalog_product"] == p.Name && r["placements"] != "" }) {
			shape.name += placementsAssumed
		}
		shapes = append(shapes, shape)
	}

	h100, err := products.Lookup("h100-sxm5-80gb")
	if err != nil {
		t.Fatal(err)
	}
	pcie := products.MIG{MaxDevices: 7, MemorySlices: 8}
	for _, row := range rows {
		if like, err := h100.ProfileByName(row["profile"]); err == nil && row["card"] == "H100 PCIe" {
			pcie.Profiles = append(pcie.Profiles, row.Over(t, *like))
		}
	}

	// NVIDIA's MIG User Guide has the names and counts of the RTX PRO 4500. All else is assumed.
	halves := products.MIG{MaxDevices: 2, MemorySlices: 8, Profiles: []products.Profile{
		{Name: "1g.16gb", Index: 0, ID: 1, Slices: 1, MemoryMiB: 15872, Multiprocessors: 41, MaxInstances: 2, Placements: products.Placements{Size: 4, Starts: []int{0, 4}}},
		{Name: "2g.32gb", Index: 1, ID: 0, Slices: 2, MemoryMiB: 31936, Multiprocessors: 82, MaxInstances: 1, Placements: products.Placements{Size: 8, Starts: []int{0}}},
	}}

	return append(shapes,
		cardShape{name: "H100 PCIe", product: h100.Name, mig: pcie},
		cardShape{name: "two halves" + placementsAssumed, product: "rtx-pro-4500-32gb", mig: halves},
		cardShape{name: "vGPU guest" + placementsAssumed, product: h100.Name, mig: *h100.MIG, guestOf: "3g.40gb"})
}

// sizeInName is the size in GiB of a profile such as 1g.10gb.
func sizeInName(t *testing.T, profile string) (size int64) {
	var computeSlices int
	if _, err := fmt.Sscanf(profile, "%dg.%dgb", &computeSlices, &size); err != nil {
		t.Fatal(err)
	}
	return size
}

// promisedSize is the rule of docs/reference/requests.md. The sizes are in order, and 0 means no partition.
func promisedSize(sizes []int64, requested int64) int64 {
	for i, size := range sizes {
		if size >= requested && (size < 2*requested || i == 0) {
			return size
		}
	}
	return 0
}

// selectorForSize is what the webhook makes of a limit.
func selectorForSize(t *testing.T, gibibytes int64) string {
	limits := corev1.ResourceList{gpurequest.PartitionMemory: *resource.NewQuantity(gibibytes<<30, resource.BinarySI)}
	pod := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "main", Resources: corev1.ResourceRequirements{Limits: limits}}}}}
	result, err := gpurequest.Assumed("gpu.apportion.dev").Translate(pod, false)
	if err != nil {
		t.Fatal(err)
	}
	return `a.type == "mig" && ` + result.Template.Spec.Spec.Devices.Requests[0].Exactly.Selectors[0].CEL.Expression
}

// startWithShape returns the running node, and the profiles that it must offer.
func startWithShape(t *testing.T, shape cardShape) (r *rig, profiles []string) {
	r = newStoppedRig(t, nil, shape.product)
	r.must(r.machine.SetMIGShape("0", shape.mig))

	devices := 0
	for _, p := range shape.mig.Profiles {
		profiles = append(profiles, p.Name)
		devices += len(p.Placements.Starts)
	}

	switch {
	case shape.guestOf != "":
		_, err := r.machine.CreateMIG("0", shape.guestOf, 4)
		r.must(err)
		r.must(r.machine.SetVGPUGuest(true))
		profiles = []string{shape.guestOf}
		devices = 1
	case shape.mig.ModeNeedsReset:
		r.must(r.machine.SetMIGMode("0", true))
	default:
		devices++ // The whole GPU is offered too.
	}

	r.start()
	if first := r.published(devices)[0].Name; shape.guestOf != "" && !strings.HasSuffix(first, "-mig-3g-40gb-0") {
		t.Errorf("the guest's device is %s", first)
	}
	return r, profiles
}

// runOnPartition prepares and ends a claim, and returns the profile that the fake had meanwhile. It is
// empty for a claim that was not allocated.
func (r *rig) runOnPartition(claim *resourceapi.ResourceClaim) (profile string) {
	r.t.Helper()
	if claim == nil {
		return ""
	}
	claims := r.client.ResourceV1().ResourceClaims(claim.Namespace)
	_, err := claims.Create(r.t.Context(), claim, metav1.CreateOptions{})
	r.must(err)

	call := &drapb.Claim{Namespace: claim.Namespace, Name: claim.Name, Uid: string(claim.UID)}
	if problem := r.prepare(call)[call.Uid].Error; problem != "" {
		r.t.Fatal(problem)
	}
	summary, err := r.machine.Summary()
	r.must(err)
	made := summary.GPUs[0].MIG
	if len(made) != 1 {
		r.t.Fatalf("the GPU has the partitions %+v, want one", made)
	}

	if problem := r.unprepare(call)[call.Uid].Error; problem != "" {
		r.t.Fatal(problem)
	}
	r.must(claims.Delete(r.t.Context(), claim.Name, metav1.DeleteOptions{}))
	return made[0].Profile
}

func TestEveryProfileAndSizeIsServedOnEveryShapeOfCard(t *testing.T) {
	for _, shape := range cardShapes(t) {
		t.Run(shape.name, func(t *testing.T) {
			t.Parallel()
			r, profiles := startWithShape(t, shape)
			idle := race{rig: r}.slices()
			s := scheduler{t, r.client}

			var sizes []int64
			for i, profile := range profiles {
				sizes = append(sizes, sizeInName(t, profile))
				selector := fmt.Sprintf(`a.type == "mig" && a.profile == %q`, profile)
				if got := r.runOnPartition(s.trySelector(idle, fmt.Sprint("profile-", i), selector)); got != profile {
					t.Errorf("a request for %s got %q", profile, got)
				}
			}
			slices.Sort(sizes)
			sizes = slices.Compact(sizes)

			boundaries := []int64{1, 10}
			for _, size := range sizes {
				boundaries = append(boundaries, size/2, size/2+1, size, size+1)
			}
			slices.Sort(boundaries)
			for _, requested := range slices.Compact(boundaries) {
				var got int64
				if profile := r.runOnPartition(s.trySelector(idle, fmt.Sprint("size-", requested), selectorForSize(t, requested))); profile != "" {
					got = sizeInName(t, profile)
				}
				if want := promisedSize(sizes, requested); got != want {
					t.Errorf("a request for %dGi got %dgb, want %dgb", requested, got, want)
				}
			}
		})
	}
}
