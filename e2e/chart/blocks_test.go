package chart

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// standIns replace the programs of the manual. The call whose number is FAILING fails.
const standIns = `PATH=/usr/bin:/bin NODE=a TO=nvidia; : > calls
call() { echo >> calls; [ $(wc -l < calls) -ne $FAILING ]; }
kubectl() { call; }; helm() { call; }; docker() { call; }; apportion() { call; }
`

func TestAFailedCommandStopsABlockThatCouldDoHarm(t *testing.T) {
	pages, err := filepath.Glob("../../docs/guides/*.md")
	if err != nil {
		t.Fatal(err)
	}
	harmful := regexp.MustCompile(`kubectl (drain|uncordon|rollout restart)|helm (uninstall|get values|upgrade nvidia)|--take-ownership|fence=true`)

	failures := 0
	for _, page := range append(pages, "../../docs/upgrade.md") {
		for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(readText(t, page), -1) {
			if !harmful.MatchString(block[1]) {
				continue
			}

			status, all := paste(t, block[1], 0)
			if status != 0 {
				t.Errorf("%s: this fails:\n%s", page, block[1])
			}
			for failing := 1; failing <= all; failing++ {
				failures++
				if status, calls := paste(t, block[1], failing); status == 0 || calls != failing {
					t.Errorf("%s: command %d fails, but %d run and the status is %d:\n%s", page, failing, calls, status, block[1])
				}
			}
		}
	}
	if failures < 20 {
		t.Errorf("only %d commands were found", failures)
	}
}

// paste runs commands as a reader does, in a shell that must outlast them.
func paste(t *testing.T, commands string, failing int) (status, calls int) {
	t.Helper()
	shell := exec.CommandContext(t.Context(), "bash")
	shell.Dir = t.TempDir()
	shell.Stdin = strings.NewReader(fmt.Sprintf("FAILING=%d\n%s%s\necho $? $(wc -l < calls)\n", failing, standIns, commands))

	output, err := shell.Output()
	if err == nil {
		_, err = fmt.Sscan(string(output), &status, &calls)
	}
	if err != nil {
		t.Fatalf("the shell printed %q (%v) for:\n%s", output, err, commands)
	}
	return status, calls
}
