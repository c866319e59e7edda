package try

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
	"golang.org/x/term"
)

// showMap serves the map if somebody is watching, until ctx ends or the terminal is closed.
func (r *rig) showMap(ctx context.Context) error {
	if !term.IsTerminal(int(os.Stdout.Fd())) {
		return nil
	}

	ctx, stop := context.WithCancel(ctx)
	defer stop()
	// Without a hangup, this goroutine ends with the process.
	go func() {
		if err := awaitHangup(os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, "The map ends, because the terminal cannot be watched:", err)
		}
		stop()
	}()

	heading("More commands to run in another terminal")
	fmt.Printf("export KUBECONFIG=%s PATH=%s:\"$PATH\"\n", quoted(r.nodes[0].Kubeconfig()), quoted(r.programs))
	fmt.Print("apportion top\napportion owners -o wide\napportion explain POD\n")

	heading("apportion map, until Ctrl-C")
	if err := r.apportion(ctx, "map", "--no-browser").Run(); ctx.Err() == nil {
		return err
	}
	return nil
}

// awaitHangup returns when a terminal is closed. SIGHUP is not enough:
// under "ssh -t HOST make try-real", only make gets that signal, and it does not pass it on.
func awaitHangup(terminal *os.File) error {
	for {
		// A hangup is reported although no event is asked for.
		if _, err := unix.Poll([]unix.PollFd{{Fd: int32(terminal.Fd())}}, -1); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// quoted is a text as one word for a shell.
func quoted(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
