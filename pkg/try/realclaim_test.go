package try

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestCUDAPassesOnlyIfAllThatItMeasuredIsRight(t *testing.T) {
	const good = `{"devices":[{"uuid":"a"}],"kernel":{"threads":1},"allocations":[{}]}`
	with := func(old, other string) string { return strings.Replace(good, old, other, 1) }

	for _, test := range []struct {
		output string
		runErr error
		want   string
	}{
		{output: good, want: "computes correctly"},
		{output: good, runErr: errors.New("killed"), want: "killed"},
		{output: `{"error":{"call":"cuInit"}}`, runErr: errors.New("exit status 1"), want: "cuInit"},
		{output: "Segmentation fault", want: "read the output"},
		{output: with(`"a"}`, `"a"},{"uuid":"b"}`), want: "sees 2 devices"},
		{output: with(`"a"`, `"b"`), want: "sees b, and the claim has GPU-a"},
		{output: with(`"threads":1`, `"threads":1,"wrong":1`), want: "wrong or missing"},
		{output: with(`[{}]`, `[]`), want: "wrong or missing"},
		{output: with(`[{}]`, `[{"error":{"call":"cuMemAlloc"}}]`), want: "cannot be allocated"},
	} {
		c := &claimTrial{trial: &trial{report: &report{}}, uuid: "GPU-a"}
		var said string
		var err error
		if c.seen, err = c.decode([]byte(test.output), test.runErr); err == nil {
			said, err = c.testCUDA(t.Context())
		}

		if got := fmt.Sprint(said, err); !strings.Contains(got, test.want) {
			t.Errorf("%s: got %q, want %q", test.output, got, test.want)
		}
		if details := c.report.details.String(); !strings.Contains(details, test.output) || strings.Contains(details, "Error:") != (test.runErr != nil) {
			t.Errorf("%s with %v: the report has %q", test.output, test.runErr, details)
		}
	}
}
