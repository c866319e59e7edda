// Package mpshook decides whether a container with MPS may start.
//
// MPS's limits are environment variables, so of a container's CDI devices the last one sets them,
// and no hook can change them any more. A hook can still refuse a container for which they are
// wrong. It runs on hosts with any C library, so this package must not need cgo.
package mpshook

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Program is the name of the hook.
const Program = "apportion-mps-hook"

// Quitting is the name of a directory that exists beside the control socket of a daemon that was told
// to quit. Such a daemon takes no new clients, and can need seconds to end.
const Quitting = "quitting"

// Hook belongs to a CDI device that sets MPS's variables.
type Hook struct {
	// Requests is the number of requests whose sum the variables are.
	Requests int
	// Metadata is the directory from which a container has one file mounted for each of its
	// requests, with or without MPS (KEP-5304).
	Metadata string
	// Supervisor and Control are the sockets of apportion-mps and of the GPU's daemon.
	Supervisor, Control string
}

// Args are the hook's arguments, the program's name first.
func (h Hook) Args() []string {
	return []string{Program, "-requests", strconv.Itoa(h.Requests), "-metadata", h.Metadata, "-supervisor", h.Supervisor, "-control", h.Control}
}

func parse(args []string) (Hook, error) {
	var h Hook
	flags := flag.NewFlagSet(Program, flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.IntVar(&h.Requests, "requests", 0, "")
	flags.StringVar(&h.Metadata, "metadata", "", "")
	flags.StringVar(&h.Supervisor, "supervisor", "", "")
	flags.StringVar(&h.Control, "control", "", "")
	err := flags.Parse(args[1:])
	return h, err
}

// container is what counts of a config.json (OCI runtime-spec).
type container struct {
	Mounts []struct {
		Source string `json:"source"`
	} `json:"mounts"`
	Hooks struct {
		CreateRuntime []struct {
			Args []string `json:"args"`
			// Timeout is in seconds.
			Timeout int `json:"timeout"`
		} `json:"createRuntime"`
	} `json:"hooks"`
}

// Run checks the container whose OCI state it reads. It takes the hook's arguments from the
// container's configuration, as those of the last such hook count.
func Run(state io.Reader) error {
	var s struct {
		Bundle string `json:"bundle"`
	}
	if err := json.NewDecoder(state).Decode(&s); err != nil || s.Bundle == "" {
		return errors.Join(errors.New("standard input is not a container's state; only a container runtime runs this program"), err)
	}
	data, err := os.ReadFile(filepath.Join(s.Bundle, "config.json"))
	if err != nil {
		return fmt.Errorf("read the container's configuration: %w", err)
	}
	var c container
	if err := json.Unmarshal(data, &c); err != nil {
		return fmt.Errorf("read the configuration in %s: %w", s.Bundle, err)
	}
	last := []string{Program}
	var patience time.Duration
	for _, hook := range c.Hooks.CreateRuntime {
		if len(hook.Args) > 0 && hook.Args[0] == Program {
			last = hook.Args
			patience = time.Duration(hook.Timeout-2) * time.Second // The refusal must come before the runtime's.
		}
	}
	h, err := parse(last)
	if err != nil || h.Requests == 0 {
		return errors.Join(fmt.Errorf("the configuration in %s has no valid hook %s", s.Bundle, Program), err)
	}
	if err := h.checkLimits(c); err != nil {
		return err
	}
	return h.awaitDaemon(time.Now().Add(patience))
}

// Status is the hook's exit status after an error. crun shows only that, and not the message.
func Status(err error) int {
	switch {
	case errors.Is(err, errRequests):
		return 3
	case errors.Is(err, errNoDaemon):
		return 4
	}
	return 1
}

var errRequests = errors.New("give a container with MPS one request, or one whole claim (resources.claims without request)")

var errNoDaemon = errors.New("the GPU's MPS daemon is not running; the container can start when the container mps of Apportion's plugin has started it again")

// awaitDaemon bridges a restart, as a container that fails to start can fail its Job. That a socket
// is listened at causes no event.
func (h Hook) awaitDaemon(deadline time.Time) error {
	for {
		err := h.checkDaemon()
		if !errors.Is(err, errNoDaemon) || time.Now().After(deadline) {
			return err
		}
		time.Sleep(200 * time.Millisecond)
	}
}

func (h Hook) checkLimits(c container) error {
	requests := map[string]bool{}
	for _, m := range c.Mounts {
		if strings.HasPrefix(m.Source, h.Metadata+"/") {
			requests[m.Source] = true
		}
	}
	if len(requests) > h.Requests {
		return fmt.Errorf("the container has %d GPU requests, but its MPS limits would cover only %d: %w", len(requests), h.Requests, errRequests)
	}
	return nil
}

// checkDaemon fails where CUDA would run without MPS, and say nothing. The kubelet restarts a
// container without asking the plugin. A supervisor that was killed leaves both sockets behind, so
// it is called. Package net would need cgo.
func (h Hook) checkDaemon() error {
	fd, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC|syscall.SOCK_NONBLOCK, 0)
	if err != nil {
		return fmt.Errorf("create a socket: %w", err)
	}
	if err = errors.Join(syscall.Connect(fd, &syscall.SockaddrUnix{Name: h.Supervisor}), syscall.Close(fd)); err == nil {
		_, err = os.Stat(h.Control)
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED) {
		return errNoDaemon
	}
	if err != nil {
		return err
	}

	_, err = os.Lstat(filepath.Join(filepath.Dir(h.Control), Quitting))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return cmp.Or(err, errNoDaemon)
}
