package container

import (
	"strings"
	"testing"
)

func TestAProgramThatFailsKeepsItsOutputAndItsReason(t *testing.T) {
	output, err := Output(t.Context(), []string{"REASON=no device"}, "/bin/sh", "-c", `echo partial; echo "$REASON" >&2; exit 3`)

	if string(output) != "partial\n" || err == nil || !strings.HasSuffix(err.Error(), "exit status 3: no device") {
		t.Errorf("got %q, %v", output, err)
	}
}
