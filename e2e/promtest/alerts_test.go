package promtest

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"

	"sigs.k8s.io/yaml"
)

// expressionsOfAlerts are those of the chart's alerts, by name.
func expressionsOfAlerts(t *testing.T) map[string]string {
	t.Helper()
	return expressionsIn(t, "apportion.yaml")
}

func expressionsIn(t *testing.T, name string) map[string]string {
	t.Helper()
	expressions := map[string]string{}
	for _, rule := range rulesIn(t, name) {
		expressions[rule.Alert] = rule.Expr
	}
	return expressions
}

type chartRule struct{ Alert, Record, Expr, For string }

func rulesIn(t *testing.T, name string) (rules []chartRule) {
	t.Helper()
	var file struct {
		Groups []struct {
			Rules []chartRule
		}
	}
	data, err := os.ReadFile("../../deployments/helm/apportion/rules/" + name)
	if err == nil {
		err = yaml.Unmarshal(data, &file)
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, group := range file.Groups {
		rules = append(rules, group.Rules...)
	}
	return rules
}

// A GPU fell off the bus: all its series went with it, and the alert cleared.
func TestTheAlertsOfALostGPUStayUntilItIsBack(t *testing.T) {
	scrapers := []*scraped{{interval: time.Minute, first: 30 * time.Second, metrics: regexp.MustCompile("^apportion_device_up$|^DCGM_FI_DEV_XID_ERRORS$")}}
	start := time.Now().Add(-observed).Truncate(time.Second)
	observe(t, start, busyNode{lost: 10 * time.Minute, found: 50 * time.Minute}, scrapers)
	s := store(t, scrapers)
	for _, name := range []string{"ApportionGPULost", "ApportionGPUXid"} {
		expression := expressionsOfAlerts(t)[name]
		for after := 5 * time.Minute; after < observed; after += 5 * time.Minute {
			// What was scraped last is half a minute old.
			firing, err := s.Query(t.Context(), expression, start.Add(after+time.Minute))
			if err != nil {
				t.Fatal(err)
			}
			if want := after >= 10*time.Minute && after < 50*time.Minute; len(firing) == 1 != want {
				t.Errorf("%s after %s: %v, want that it fires: %t", name, after, firing, want)
			}
		}
	}
}

// After a reset and "apportion device clear", the exporter still reported the Xid, and the alert never ended.
func TestTheXidAlertEndsWhenThePluginCallsTheGPUHealthy(t *testing.T) {
	nodes := []struct {
		name, state, action string
		unhealthyPartitions int
		fires               bool
	}{
		{name: "repaired", state: "Healthy"},
		{name: "broken", state: "ResetRequired", action: "reset", fires: true},
		{name: "broken-partition", state: "Healthy", unhealthyPartitions: 1, fires: true},
		{name: "no-plugin", fires: true},
	}

	at := time.Now().Add(-time.Minute)
	cluster := &scraped{}
	add := func(format string, values ...any) {
		fmt.Fprintf(&cluster.text, format+" %d\n", append(values, at.UnixMilli())...)
	}
	for _, n := range nodes {
		add(`DCGM_FI_DEV_XID_ERRORS{instance="%s:9400",Hostname="%[1]s",gpu="0",UUID="GPU-%[1]s",pci_bus_id="00000000:1B:00.0",device="nvidia0",modelName="H100",err_code="46"} %[2]d`, n.name, 46)
		if n.state != "" {
			add(`apportion_device_health{instance="%s:8080",node="%[1]s",uuid="GPU-%[1]s",state=%[2]q,action=%q} 1`, n.name, n.state, n.action)
			add(`apportion_devices{instance="%s:8080",node="%[1]s",type="mig",state="unhealthy"} %[2]d`, n.name, n.unhealthyPartitions)
		}
	}

	firing, err := store(t, []*scraped{cluster}).Query(t.Context(), expressionsOfAlerts(t)["ApportionGPUXid"], at.Add(time.Second))
	if err != nil {
		t.Fatal(err)
	}
	xids := map[string]float64{}
	for _, series := range firing {
		xids[series.Labels["Hostname"]] = series.Samples[0].Value
	}
	for _, n := range nodes {
		if (xids[n.name] == 46) != n.fires {
			t.Errorf("%s: the alert has the value %v, want that it fires: %t", n.name, xids[n.name], n.fires)
		}
	}
}

func TestAPlannedUpgradeOfTheNVIDIADriverRaisesNoAlert(t *testing.T) {
	for problem, fires := range map[string]bool{"released": false, "the NVIDIA kernel driver is not loaded": true} {
		at := time.Now().Add(-time.Minute)
		exporter := &scraped{}
		fmt.Fprintf(&exporter.text, "apportion_device_up{gpu=\"0\"} 0 %d\napportion_exporter_sample_age_seconds 600 %[1]d\napportion_nvml_problem{problem=%q} 1 %[1]d\n", at.UnixMilli(), problem)
		s := store(t, []*scraped{exporter})

		for _, name := range []string{"ApportionGPULost", "ApportionSamplesStale", "ApportionNVMLUnusable"} {
			firing, err := s.Query(t.Context(), expressionsOfAlerts(t)[name], at.Add(time.Second))
			if err != nil || (len(firing) == 1) != fires {
				t.Errorf("%s: %s is %v, %v", problem, name, firing, err)
			}
		}
	}
}

func TestTheAlertsAboutTheWebhook(t *testing.T) {
	start := time.Now().Add(-observed)
	cluster := &scraped{}
	// It is down from minute 30 on. Rejections of invalid pods go on all the time.
	for minute := range 60 {
		at := start.Add(time.Duration(minute) * time.Minute).UnixMilli()
		const rejections = "apiserver_admission_webhook_rejection_count{name=\"translate.gpu.apportion.dev\",error_type=%q} %d %d\n"
		fmt.Fprintf(&cluster.text, rejections, "no_error", minute, at)
		fmt.Fprintf(&cluster.text, rejections, "calling_webhook_error", max(0, minute-30), at)
		fmt.Fprintf(&cluster.text, "kube_deployment_status_replicas_available{deployment=\"apportion-webhook\"} %d %d\n", 1-minute/30, at)
	}
	s := store(t, []*scraped{cluster})

	for _, name := range []string{"ApportionWebhookDown", "ApportionWebhookUnreachable"} {
		for after, fires := range map[time.Duration]bool{25 * time.Minute: false, 35 * time.Minute: true} {
			if firing, err := s.Query(t.Context(), expressionsOfAlerts(t)[name], start.Add(after)); err != nil || (len(firing) == 1) != fires {
				t.Errorf("%s after %s: %v, %v", name, after, firing, err)
			}
		}
	}
}

func TestOnlyClaimsThatKeepFailingFireAnAlert(t *testing.T) {
	rules := rulesIn(t, "apportion.yaml")
	rule := rules[slices.IndexFunc(rules, func(r chartRule) bool { return r.Alert == "ApportionClaimsKeepFailing" })]
	// Each function gives a node's count of errors at a minute. A series begins with its first error.
	nodes := map[string]struct {
		operation string
		errors    func(minute int) int
		fires     bool
	}{
		"every-two-minutes": {"prepare", func(m int) int { return (m - 8) / 2 }, true},
		"every-ten-seconds": {"unprepare", func(m int) int { return 6 * (m - 9) }, true},
		"restarted":         {"unprepare", func(m int) int { return min(m-9, 1+(m+100)%8) }, true},
		"first-failure":     {"prepare", func(m int) int { return min(m-9, 1) }, false},
		"another-failure":   {"prepare", func(m int) int { return 7 + min(m/10, 1) }, false},
		"four-minutes":      {"unprepare", func(m int) int { return 6 * min(m-9, 5) }, false},
	}

	start := time.Now().Add(-observed).Truncate(time.Minute)
	plugins := &scraped{}
	for minute := range 40 {
		const line = "apportion_operation_duration_seconds_count{node=%q,operation=%q,result=%q} %d %d\n"
		at := start.Add(time.Duration(minute) * time.Minute).UnixMilli()
		for name, node := range nodes {
			fmt.Fprintf(&plugins.text, line, name, node.operation, "success", minute, at)
			if count := node.errors(minute); count > 0 {
				fmt.Fprintf(&plugins.text, line, name, node.operation, "error", count, at)
			}
		}
	}
	s := store(t, []*scraped{plugins})

	// An alert fires when its expression has had a result at each evaluation, from the start of its wait to the end.
	wait, err := time.ParseDuration(rule.For)
	if err != nil {
		t.Fatal(err)
	}
	const every = 30 * time.Second
	fires := fmt.Sprintf("count_over_time((%s)[%s:%s]) > %d", rule.Expr, wait+every, every, wait/every)
	fired := func(until time.Duration) map[string]bool {
		found, err := s.Query(t.Context(), fmt.Sprintf("count_over_time((%s)[1h:%s])", fires, every), start.Add(until))
		if err != nil {
			t.Fatal(err)
		}
		names := map[string]bool{}
		for _, series := range found {
			names[series.Labels["node"]] = true
		}
		return names
	}

	within15Minutes := fired(25 * time.Minute)
	ever := fired(40 * time.Minute)
	for name, node := range nodes {
		if within15Minutes[name] != node.fires || ever[name] != node.fires {
			t.Errorf("%s: the alert fired within 15 minutes: %t, and at all: %t", name, within15Minutes[name], ever[name])
		}
	}
}
