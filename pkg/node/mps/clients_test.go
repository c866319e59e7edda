package mps

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"apportion.dev/apportion/pkg/gpu/release"
	"apportion.dev/apportion/pkg/util/atomicfile"
)

// withServer is the fake control program with one server. Its clients are in the file "clients",
// and each question for them adds a byte to "asked".
const withServer = `[ $# = 0 ] || exec %[1]s "$@"
read -r command
case $command in
get_server_list) %[1]s </dev/null && echo 4242 ;;
"get_client_list 4242") cat %[2]s/clients; status=$?; echo >>%[2]s/asked; exit $status ;;
*) echo "$command" | %[1]s ;;
esac
`

// The GPU operator pauses the driver's users at each start of its pod, also if it keeps the driver.
func TestAPauseOfTheGPUOperatorEndsADaemonOnlyAfterItsLastClient(t *testing.T) {
	machine, gpus := newMachine(t, t.TempDir(), 1)
	state := t.TempDir()
	root := script(t, fmt.Sprintf(withServer, filepath.Join(machine, "usr/bin", controlProgram), state))
	o := Options{Dir: shortDir(t), DriverRoot: root, Requests: release.Folder(t.TempDir())}
	r := start(t, o)
	r.acquire(gpus[0], "claim-a")
	first := r.await(gpus[0], ready)
	stays := func(when string) {
		t.Helper()
		must(t, os.WriteFile(state+"/asked", nil, 0o600))
		err := wait.PollUntilContextTimeout(t.Context(), 20*time.Millisecond, time.Minute, true, func(context.Context) (bool, error) {
			asked, err := os.ReadFile(state + "/asked")
			return len(asked) >= 2, err
		})
		must(t, err)
		if now := r.await(gpus[0], ready); now != first {
			t.Fatalf("%s the daemon is process %d, was %d", when, now, first)
		}
	}
	must(t, o.Requests.Ask(release.Request{SpareClients: true, Until: time.Now().Add(time.Hour)}))
	stays("while the question fails")
	must(t, atomicfile.WriteVolatile(state+"/clients", []byte("5151\n"), 0o600))
	stays("with a client")
	must(t, os.WriteFile(state+"/clients", nil, 0o600))
	r.await(gpus[0], func(d *daemon) bool { return d.state == StateGivenBack && d.pid == 0 })
	must(t, o.Requests.End())
	r.await(gpus[0], ready)
}
