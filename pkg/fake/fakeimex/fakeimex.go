// Package fakeimex stands in for nvidia-imex and nvidia-imex-ctl, as NVIDIA's IMEX guide describes
// them: a daemon resolves its peers at the start and on SIGUSR1, ignores a signal that comes within 5
// seconds of the last, and connects only to peers with the same list of nodes. It shares no memory.
package fakeimex

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Daemon takes "-c FILE", and runs until ctx ends.
func Daemon(ctx context.Context, args []string) error {
	if len(args) != 2 || args[0] != "-c" {
		return errors.New("usage: nvidia-imex -c FILE")
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGUSR1)
	config, configErr := pairs(args[1], "=")
	nodes, nodesErr := os.ReadFile(config["IMEX_NODE_CONFIG_FILE"])
	var hosts atomic.Pointer[map[string]string]
	resolve := func() error { read, err := pairs("/etc/hosts", " "); hosts.Store(&read); return err }
	if err := errors.Join(configErr, nodesErr, resolve()); err != nil {
		return err
	}
	status := func() string {
		var text strings.Builder
		text.WriteString("READY\n")
		for address, name := range *hosts.Load() {
			if !strings.Contains(string(nodes), name) {
				continue
			}
			if theirs, err := read(ctx, "tcp", net.JoinHostPort(address, config["SERVER_PORT"])); err == nil && theirs == string(nodes) {
				text.WriteString(address + "\n")
			}
		}
		return text.String()
	}
	ctx, fail := context.WithCancelCause(ctx)
	var serving sync.WaitGroup
	defer serving.Wait()
	defer fail(nil)
	serving.Go(func() {
		fail(serve(ctx, "tcp", net.JoinHostPort(config["BIND_INTERFACE_IP"], config["SERVER_PORT"]), func() string { return string(nodes) }))
	})
	serving.Go(func() { fail(serve(ctx, "unix", config["IMEX_CMD_UNIX_DOMAIN_PATH"], status)) })
	for last := (time.Time{}); ; {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-signals:
		}
		if time.Since(last) >= 5*time.Second {
			last = time.Now()
			if err := resolve(); err != nil {
				return err
			}
		}
	}
}

// Control takes "-q --u=SOCKET" and prints READY. With -N it prints the connected addresses instead.
func Control(ctx context.Context, args []string, out io.Writer) error {
	if len(args) != 2 || args[0] != "-q" && args[0] != "-N" {
		return errors.New("usage: nvidia-imex-ctl -q|-N --u=SOCKET")
	}
	text, err := read(ctx, "unix", strings.TrimPrefix(args[1], "--u="))
	status, connected, _ := strings.Cut(text, "\n")
	if args[0] == "-N" {
		status = strings.Join(slices.Sorted(strings.FieldsSeq(connected)), " ")
	}
	fmt.Fprintln(out, status)
	return err
}

func pairs(file, separator string) (map[string]string, error) {
	data, err := os.ReadFile(file)
	all := map[string]string{}
	for line := range strings.Lines(string(data)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), separator)
		all[key] = value
	}
	return all, err
}

func serve(ctx context.Context, network, address string, answer func() string) error {
	listener, err := new(net.ListenConfig).Listen(ctx, network, address)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = listener.Close() }) // Accept then fails.
	for {
		conn, err := listener.Accept()
		if err != nil {
			return err
		}
		fmt.Fprint(conn, answer())
		_ = conn.Close() // Only the reader can tell whether it got the answer.
	}
}

func read(ctx context.Context, network, address string) (string, error) {
	conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, network, address)
	if err != nil {
		return "", err
	}
	data, err := io.ReadAll(conn)
	return string(data), errors.Join(err, conn.Close())
}
