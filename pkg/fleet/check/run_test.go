package check

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/client-go/rest"
	clienttesting "k8s.io/client-go/testing"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/measure"
)

// rig is a cluster with one node and one GPU, on which everything works until a test changes it.
type rig struct {
	*fake.Clientset
	// pod and device are the check's latest.
	pod    *corev1.Pod
	device string
	// waiting keeps pods from starting, with these Events.
	waiting []corev1.Event
	// webhookErr is the answer to a dry run.
	webhookErr error
	// shareReport replaces that of the share's pod.
	shareReport *measure.Report
	// scrape answers for the exporter.
	scrape func(scheme string) (string, error)
}

func (r *rig) List(context.Context, metav1.ListOptions) (*fleet.GPUNodeList, error) {
	return &fleet.GPUNodeList{Items: []fleet.GPUNode{gpuNode("a")}}, nil
}

type response struct {
	text string
	err  error
}

func (r response) DoRaw(context.Context) ([]byte, error) { return []byte(r.text), r.err }
func (r response) Stream(context.Context) (io.ReadCloser, error) {
	return io.NopCloser(strings.NewReader(r.text)), r.err
}

func newRig(exporterArgs ...string) *rig {
	pods := daemonPods("a")
	pods[1].Spec.Containers[0].Args = append(pods[1].Spec.Containers[0].Args, exporterArgs...)
	r := &rig{Clientset: fake.NewSimpleClientset(&pods[0], &pods[1], new(sliceOf("a", small(1), h100(1))))}
	r.scrape = func(string) (string, error) { return r.owners(), nil }
	r.PrependReactor("create", "*", func(action clienttesting.Action) (bool, runtime.Object, error) {
		switch object := action.(clienttesting.CreateAction).GetObject().(type) {
		case *authorizationv1.SelfSubjectAccessReview:
			object.Status.Allowed = true
			return true, object, nil
		case *corev1.Pod:
			if len(action.(clienttesting.CreateActionImpl).CreateOptions.DryRun) > 0 {
				object.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "gpu"}}
				return true, object, r.webhookErr
			}
			object.UID = types.UID("uid-of-" + object.Name)
			r.pod, r.device = object, "gpu-00000001"
			if strings.Contains(object.Name, "partition") {
				r.device += "-mig-1g-10gb-0"
			}
			if r.waiting == nil {
				object.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "check", State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}}
			}
		case *resourceapi.ResourceClaim:
			if r.waiting == nil {
				object.Status = holding("a", r.device).Status
			}
		}
		return false, nil, nil
	})
	r.PrependReactor("list", "events", func(clienttesting.Action) (bool, runtime.Object, error) {
		return true, &corev1.EventList{Items: r.waiting}, nil
	})
	r.PrependReactor("get", "pods", func(action clienttesting.Action) (bool, runtime.Object, error) {
		raw, err := json.Marshal(r.report())
		return action.GetSubresource() == "log", &runtime.Unknown{Raw: raw}, err
	})
	r.PrependProxyReactor("pods", func(action clienttesting.Action) (bool, rest.ResponseWrapper, error) {
		text, err := r.scrape(action.(clienttesting.ProxyGetAction).GetScheme())
		return true, response{text, err}, nil
	})
	return r
}

func (r *rig) report() *measure.Report {
	report := goodReport()
	switch Feature(strings.Split(r.pod.Name, "-")[2]) {
	case Partition:
		report.Devices[0].Multiprocessors, report.Devices[0].MemoryBytes = 16, 9984<<20
	case Share:
		if r.shareReport != nil {
			return r.shareReport
		}
		report.Allocations = []measure.Allocation{{}, {Error: &measure.Error{Code: 2}}}
	case Overrun:
		report.Allocations = []measure.Allocation{{}}
	case MPS:
		report.Context.Multiprocessors = 66
	}
	return report
}

const reading = "DCGM_FI_DEV_GPU_TEMP{UUID=\"u\"} 30\n"

func (r *rig) owners() string {
	if r.pod == nil {
		return ""
	}
	return reading + fmt.Sprintf("apportion_device_owner_info{UUID=\"u\",GPU_I_ID=\"9\",device=%q,pod_uid=%q} 1\n", r.device, r.pod.UID)
}

func (r *rig) run(ctx context.Context) (Result, error) {
	return Run(ctx, Options{Client: r.Clientset, GPUNodes: r})
}

func (r *rig) wantNothingLeft(t *testing.T) {
	t.Helper()
	own := metav1.ListOptions{LabelSelector: "app.kubernetes.io/component=check"}
	pods, podsErr := r.CoreV1().Pods("").List(t.Context(), own)
	claims, claimsErr := r.ResourceV1().ResourceClaims("").List(t.Context(), own)
	if err := errors.Join(podsErr, claimsErr); err != nil {
		t.Fatal(err)
	}
	if len(pods.Items)+len(claims.Items) > 0 {
		t.Errorf("%d pods and %d claims are left", len(pods.Items), len(claims.Items))
	}
}

func TestRun(t *testing.T) {
	const webConfig = "--web.config.file=/web-config.yml"
	warning := func(reason, message string) []corev1.Event {
		return []corev1.Event{{Type: corev1.EventTypeWarning, Reason: reason, Message: message}, {Type: corev1.EventTypeNormal, Reason: "Pulled"}}
	}
	instead := func(sample string) func(*rig) {
		return func(r *rig) {
			r.scrape = func(string) (string, error) { return strings.Replace(r.owners(), reading, sample+"\n", 1), nil }
		}
	}
	refuse := func(err error) func(*rig) {
		return func(r *rig) { r.scrape = func(string) (string, error) { return "", err } }
	}
	for _, test := range []struct {
		name, exporterArg string
		change            func(*rig)
		want, says        string
		// waits is how many times the timeout passes.
		waits int
	}{
		{name: "all works", change: func(*rig) {}, want: "pass pass pass pass pass", says: "created and removed while the exporter ran"},
		{
			name: "Prepare fails", change: func(r *rig) { r.waiting = warning("FailedPrepareDynamicResources", "no nvidia-uvm") },
			want: "fail fail fail fail fail", says: "the pod has not started: FailedPrepareDynamicResources: no nvidia-uvm",
		},
		{
			name: "no room", change: func(r *rig) { r.waiting = warning("FailedScheduling", "Too many pods") },
			want: "fail fail fail fail fail", says: "after 1m0s, the pod has not started: FailedScheduling: Too many pods", waits: 5,
		},
		{
			name: "somebody is faster",
			change: func(r *rig) {
				r.waiting = warning("FailedScheduling", "cannot allocate all claims")
				r.PrependReactor("list", "resourceclaims", func(clienttesting.Action) (bool, runtime.Object, error) {
					return r.pod != nil, &resourceapi.ResourceClaimList{Items: []resourceapi.ResourceClaim{holding("a", "gpu-00000001")}}, nil
				})
			},
			want: "skipped skipped skipped skipped skipped", says: "another claim took the free GPU first", waits: 1,
		},
		{
			name: "the node is tainted after it was read",
			change: func(r *rig) {
				r.waiting = warning("FailedScheduling", "cannot allocate all claims")
				r.PrependReactor("list", "resourceslices", func(clienttesting.Action) (bool, runtime.Object, error) {
					now := sliceOf("a", h100(1, tainted("not-ready", resourceapi.DeviceTaintEffectNoSchedule)))
					return r.pod != nil, &resourceapi.ResourceSliceList{Items: []resourceapi.ResourceSlice{now}}, nil
				})
			},
			want: "fail skipped skipped skipped skipped", says: "no claim can get a GPU: all devices are tainted, the first with not-ready",
		},
		{
			name: "the partition stays",
			change: func(r *rig) {
				r.scrape = func(string) (string, error) {
					return r.owners() + "DCGM_FI_DEV_FB_FREE{UUID=\"u\",GPU_I_ID=\"9\"} 1\n", nil
				}
			},
			want: "pass fail pass pass pass", says: "has not seen it removed", waits: 1,
		},
		{
			name: "the exporter knows no owners", change: refuse(nil),
			want: "pass fail pass pass fail", says: "the exporter has not named pod apportion-check-metrics-", waits: 2,
		},
		{
			name: "TLS", exporterArg: webConfig, want: "pass pass pass pass pass",
			change: func(r *rig) {
				r.scrape = func(scheme string) (string, error) {
					if scheme != "https" {
						return "", apierrors.NewBadRequest("plain HTTP")
					}
					return r.owners(), nil
				}
			},
		},
		{name: "only another GPU is read", change: instead(`DCGM_FI_DEV_GPU_TEMP{UUID="v"} 30`), want: "pass pass pass pass fail", says: "has read nothing", waits: 1},
		{name: "fields without a reading", exporterArg: "--collectors=f", change: instead(""), want: "pass pass pass pass pass", says: "none was checked"},
		{name: "own fields and no NVML", exporterArg: "--collectors=f", change: instead("apportion_nvml_problem 1"), want: "pass pass pass pass fail", waits: 1},
		{name: "a password", exporterArg: webConfig, change: refuse(apierrors.NewUnauthorized("")), want: "pass pass pass pass skipped", says: "wants a password"},
		{name: "no route", change: refuse(apierrors.NewServiceUnavailable("i/o timeout")), want: "pass pass pass pass skipped", says: "cannot connect"},
		{name: "no proxy", change: refuse(apierrors.NewForbidden(corev1.Resource("pods"), "", io.EOF)), want: "pass pass pass pass skipped", says: "pods/proxy"},
		{name: "broken metrics", change: refuse(apierrors.NewInternalError(io.EOF)), want: "pass pass pass pass fail", says: "cannot be read"},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, started := newRig(test.exporterArg), time.Now()
				test.change(r)
				result, err := r.run(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				var got []string
				for _, row := range result.Rows {
					// NVML limits the rig's GPU, so that row is always skipped.
					if row.Feature != Overrun {
						got = append(got, string(row.Status))
					}
				}
				waits := int(time.Since(started) / time.Minute)
				if strings.Join(got, " ") != test.want+" skipped skipped pass" || !strings.Contains(result.Text(), test.says) || waits != test.waits {
					t.Errorf("want %s and %q after %d waits, got after %d\n%s", test.want, test.says, test.waits, waits, result.Text())
				}
				r.wantNothingLeft(t)
			})
		})
	}
}

func TestAnInterruptedCheckRemovesItsPod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig()
		r.waiting = []corev1.Event{}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := r.run(ctx); !errors.Is(err, ErrInterrupted) || r.pod == nil {
			t.Errorf("got %v, with the pod %v", err, r.pod)
		}
		r.wantNothingLeft(t)
	})
}

func TestAPodThatDoesNotGoIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig()
		r.PrependReactor("delete", "pods", func(clienttesting.Action) (bool, runtime.Object, error) { return true, nil, nil })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		started := time.Now()
		if _, err := r.run(ctx); !errors.Is(err, ErrInterrupted) || !strings.Contains(err.Error(), r.pod.Name) || time.Since(started) > 30*time.Second {
			t.Errorf("interrupted: got %v after %s", err, time.Since(started))
		}
		if err := r.ResourceV1().ResourceClaims("system").Delete(t.Context(), r.pod.Name, metav1.DeleteOptions{}); err != nil {
			t.Fatal(err)
		}
		result, err := r.run(t.Context())
		if err != nil || result.Rows[0].Status != Fail || !strings.Contains(result.Rows[0].Measured, "is not gone") {
			t.Errorf("got %+v, %v", result.Rows, err)
		}
	})
}

func TestARefusedClaimLeavesNoPod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig()
		r.PrependReactor("create", "resourceclaims", func(clienttesting.Action) (bool, runtime.Object, error) {
			return true, nil, errors.New("exceeded quota")
		})
		if _, err := r.run(t.Context()); err == nil || !strings.Contains(err.Error(), "exceeded quota") {
			t.Errorf("got %v", err)
		}
		r.wantNothingLeft(t)
		if !slices.ContainsFunc(r.Actions(), func(a clienttesting.Action) bool { return a.Matches("create", "pods") }) {
			t.Error("no pod was created")
		}
	})
}

func TestAnUnreachableWebhookFailsTheCheck(t *testing.T) {
	r := newRig()
	r.webhookErr = errors.New("failed calling webhook")

	if row, err := (&checker{Client: r.Clientset, nodes: []*node{{plugin: &daemonPods("a")[0]}}}).limits(t.Context()); err != nil || row.Status != Fail {
		t.Errorf("the row is %+v, %v", row, err)
	}
	if newResult([]Row{{Feature: Limits, Status: Pass}, {Feature: WholeGPU, Status: Skipped}}, nil).Passed {
		t.Error("a check that used no GPU has passed")
	}
}

func TestARefusalOfTheRuntimeIsQuoted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig()
		r.waiting = []corev1.Event{}
		r.PrependReactor("create", "pods", func(action clienttesting.Action) (bool, runtime.Object, error) {
			end := &corev1.ContainerStateTerminated{Reason: "StartError", Message: "no GPU\x1b[2J"}
			pod := action.(clienttesting.CreateAction).GetObject().(*corev1.Pod)
			pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "check", State: corev1.ContainerState{Terminated: end}}}
			return false, nil, nil
		})

		result, err := r.run(t.Context())
		if text := result.Text(); err != nil || !strings.Contains(text, `refused container check: "no GPU\x1b[2J"`) || strings.Contains(text, "timeout") {
			t.Errorf("the check says %v:\n%s", err, text)
		}
	})
}

func TestAnotherPodsPartitionInTheSamePlaceIsNoLeftover(t *testing.T) {
	of := func(metric, claim string) series {
		return series{"__name__": metric, "UUID": "u", "GPU_I_ID": "9", "claim_uid": claim}
	}
	owner, read := of(ownerMetric, "ours"), of("DCGM_FI_DEV_FB_USED", "")
	if !owner.partitionRemains([]series{read}) || owner.partitionRemains([]series{read, of(ownerMetric, "theirs")}) || owner.partitionRemains(nil) {
		t.Error("a partition remains only while it is read and has no other owner")
	}
}
