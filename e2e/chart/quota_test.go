package chart

import (
	"regexp"
	"testing"
)

func TestOnlyTheQuotasReviewsGetMoreTime(t *testing.T) {
	for values, want := range map[string]string{"": "20", "webhook: {timeoutSeconds: 25}": "25"} {
		manifests := mustRender(t, release, "memoryQuota: {enabled: true, largestGPU: 80Gi}\n"+values)
		timeoutOf := func(webhook string) string {
			return string(regexp.MustCompile(`(?s)name: ` + webhook + `\.gpu.*?timeoutSeconds: (\d+)`).FindSubmatch(manifests)[1])
		}
		if got := timeoutOf("memory-quota"); got != want || (values == "" && timeoutOf("pod-quotas") != "5") {
			t.Errorf("with %q, the quota gets %s seconds, and the check of pods %s", values, got, timeoutOf("pod-quotas"))
		}
	}
}
