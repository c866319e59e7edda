package misbehaving

import (
	"math"
	"regexp"
	"strconv"
	"testing"
	"time"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
	"apportion.dev/apportion/pkg/fake/fakegpu"
)

// scrape prints the metrics of the only exporter.
func scrape(r shell.Rig) string {
	pod := r.Await(`^\S+$`, "kubectl get pods -n "+cluster.DriverNamespace+" -l app.kubernetes.io/component=exporter -o jsonpath={.items[*].metadata.name}")
	return "scrape " + pod + " 9400"
}

// sum adds up the series whose names and labels begin with a pattern.
func sum(r shell.Rig, metrics, pattern string) (total float64) {
	for _, series := range regexp.MustCompile(`(?m)^`+pattern+`.* (\S+)$`).FindAllStringSubmatch(metrics, -1) {
		value, err := strconv.ParseFloat(series[1], 64)
		r.Must(err)
		total += value
	}
	return total
}

// wantSixGPUsCharged checks for 45 seconds, which begin with an event, that six pods are charged all the time.
func wantSixGPUsCharged(r shell.Rig, name string, event func()) {
	deploy(r, name, 6, wholeGPU)
	awaitRunning(r, name, 6, "a")
	defer remove(r, name)

	charged := `apportion_allocated_gpu_seconds_total{[^\n]*pod="` + name
	command := scrape(r)
	read := func() (seconds float64, at time.Time) {
		metrics := r.Do(command)
		if up := sum(r, metrics, "apportion_device_up"); up < 6 {
			r.Fatalf("only %v GPUs have metrics:\n%s", up, metrics)
		}
		age := sum(r, metrics, "apportion_exporter_sample_age_seconds")
		return sum(r, metrics, charged), time.Now().Add(-time.Duration(age * float64(time.Second)))
	}

	r.Await(`(?s)(`+charged+`.*){6}`, command)
	before, from := read()
	event()
	after, until := read()
	for until.Sub(from) < 45*time.Second {
		time.Sleep(3 * time.Second)
		after, until = read()
	}

	each := (after - before) / 6
	r.Logf("each pod was charged %.1f of %.1f seconds", each, until.Sub(from).Seconds())
	if math.Abs(each-until.Sub(from).Seconds()) > 3 {
		r.Error("that is not the whole time")
	}
}

func TestOneGPUOfEightHangs(t *testing.T) {
	r := shell.Start(t, "onehang", cluster.NodeSpec{Name: "a", FakeGPUs: "h100-sxm5-80gb:8", DefaultTimers: true})
	r.Install("{}")
	machine := r.Machine("a")
	t.Cleanup(func() { r.Must(machine.EndStalls("")) })
	serves := func(r shell.Rig, name string) {
		wantSixGPUsCharged(r, name, func() {})
		r.Await(`^(NVMLNotAnswering )+(lost ?)+$`, taintsOfA)
		if up := sum(r, r.Do(scrape(r)), "apportion_device_up"); up != 6 {
			r.Errorf("%v GPUs are up", up)
		}
	}

	r.Step("the hang begins beside running pods", func(r shell.Rig) {
		wantSixGPUsCharged(r, "first", func() { r.Must(machine.Stall("1", "", fakegpu.Forever)) })
		r.Await("NVMLNotAnswering", taintsOfA)
	})

	r.Step("a second GPU falls off the bus", func(r shell.Rig) {
		began := time.Now()
		r.Must(machine.LoseGPU("2"))
		r.Await("lost", taintsOfA)
		r.Logf("it was tainted after %s", time.Since(began).Round(time.Second))
		if time.Since(began) > time.Minute {
			r.Error("that is more than a minute")
		}
		serves(r, "second")
	})

	r.Step("Apportion is updated during the hang", func(r shell.Rig) {
		r.Do("kubectl rollout restart daemonset -n " + cluster.DriverNamespace)
		r.Do("kubectl rollout status daemonset --timeout=3m -n " + cluster.DriverNamespace)
		r.Await(`(?s)(Devices are tainted.*){2}`, "kubectl get events -A --field-selector=reason=NVMLNotAnswering")
		serves(r, "third")
	})

	r.Must(machine.EndStalls(""))
	r.Await(`^(lost ?)+$`, taintsOfA)
}

func TestALongHangEvictsOnlyThePodThatCannotStart(t *testing.T) {
	r := shell.Start(t, "longhang", cluster.NodeSpec{Name: "a", FakeGPUs: "h200-sxm5-141gb:3", DefaultTimers: true})
	r.Install("{operator: {enabled: true}, nodeCondition: true, healthEffects: {lost: NoExecute}}")
	r.Patience = 10 * time.Minute
	t.Cleanup(func() { r.Must(r.Machine("a").EndStalls("")) })
	deploy(r, "running", 1, wholeGPU)
	awaitRunning(r, "running", 1, "a")
	const running = "kubectl get pods -l app=running -o jsonpath={.items[*].metadata.uid}{..containerID}{..state}{..deletionTimestamp}"
	before := r.Do(running)

	began := time.Now()
	r.Must(r.Machine("a").Stall("", "", fakegpu.Forever))
	deploy(r, "late", 1, wholeGPU)
	late := r.Await(`^late-\S+$`, "kubectl get pods -l app=late --field-selector=spec.nodeName=a -o jsonpath={.items[0].metadata.name}")
	r.Await(`(?s)cannot\s+get\s+its\s+device.*does\s+not\s+answer`, "apportion explain pod "+late)
	r.Await("StuckPodEvicted", "kubectl get events")
	r.Await("NotFound", "kubectl get pod "+late)
	r.Logf("the pod that could not start was gone after %s", time.Since(began).Round(time.Second))

	r.Await(`AcceleratedHardwareReady +Unknown`, "kubectl describe node a")
	if after := r.Do(running); after != before || time.Since(began) < 5*time.Minute {
		t.Errorf("after %s, the running pod changed from %s to %s", time.Since(began), before, after)
	}

	r.Must(r.Machine("a").EndStalls(""))
	awaitRunning(r, "late", 1, "a")
	r.Await(`AcceleratedHardwareReady +True`, "kubectl describe node a")
}
