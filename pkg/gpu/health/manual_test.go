package health

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// TestTheManualHasEveryStateInTheOrderOfSeverity compares the table of docs/guides/health.md.
func TestTheManualHasEveryStateInTheOrderOfSeverity(t *testing.T) {
	page, err := os.ReadFile("../../../docs/guides/health.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(page), "|---|---|---|---|\n")
	table, _, _ = strings.Cut(table, "<!-- end of states -->")
	rows := strings.Split(strings.TrimSpace(table), "\n")
	if len(rows) != len(actions) {
		t.Fatalf("the manual has %d states, there are %d", len(rows), len(actions))
	}
	for i, a := range actions {
		value := ""
		if i >= Degraded.severity() {
			value = fmt.Sprintf("`%s` ", a.action)
		}
		if want := fmt.Sprintf("| `%s` | %s|", a.state, value); !strings.HasPrefix(rows[i], want) {
			t.Errorf("row %d is %q, want it to begin with %q", i, rows[i], want)
		}
	}
}
