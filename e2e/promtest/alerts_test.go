package promtest

import (
	"fmt"
	"os"
	"regexp"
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

type chartRule struct{ Alert, Record, Expr string }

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
