package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"apportion.dev/apportion/internal/try/standalone"
	"apportion.dev/apportion/internal/util/child"
)

// The daemons are measured for idleWindow, after their start is over.
const (
	idleSettling = 30 * time.Second
	idleWindow   = 2 * time.Minute
)

var idleDaemons = [...]string{"plugin", "plugin that stands by", "exporter"}

// idleCPU prints the CPU time of the idle daemons in each directory of programs. They all run at the same
// time, so that they can be compared.
func idleCPU(ctx context.Context, dir string, programs ...string) (err error) {
	work, err := os.MkdirTemp(dir, "idle-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()
	library, err := buildStub(ctx, work)
	if err != nil {
		return err
	}

	used := make([][len(idleDaemons)]time.Duration, len(programs))
	errs := make([]error, len(programs))
	var running sync.WaitGroup
	for i, from := range programs {
		running.Go(func() { used[i], errs[i] = measureIdle(ctx, from, library, work) })
	}
	running.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}

	fmt.Printf("\nidle CPU over %s with 8 H100 of a C library and the chart's probes:\n", idleWindow)
	for d, daemon := range idleDaemons {
		fmt.Printf("%-22s %5.2f millicores", daemon, 1000*used[0][d].Seconds()/idleWindow.Seconds())
		for i := 1; i < len(programs); i++ {
			fmt.Printf(", %3.0f%% of that in %s", 100*used[0][d].Seconds()/used[i][d].Seconds(), programs[i])
		}
		fmt.Println()
	}
	return nil
}

func measureIdle(ctx context.Context, programs, library, work string) (used [len(idleDaemons)]time.Duration, err error) {
	const processors = "GOMAXPROCS=2" // As in the chart.
	port, err := freePort()
	if err != nil {
		return used, err
	}
	p, err := standalone.Start(ctx, standalone.Options{
		Program: filepath.Join(programs, "apportion-kubelet-plugin"), Parent: work, Library: library,
		Environment: []string{processors}, Flags: []string{"--healthcheck-port=" + port},
	})
	if err != nil {
		return used, err
	}
	defer func() { err = errors.Join(err, p.Stop()) }()

	pids := []int{p.PID()}
	for i, command := range []*exec.Cmd{
		exec.CommandContext(ctx, filepath.Join(programs, "apportion-kubelet-plugin"),
			append(p.Arguments(), "--pod-uid=00000000-0000-4000-a000-000000000001", "--update-role=stand-by")...),
		exec.CommandContext(ctx, filepath.Join(programs, "apportion-exporter"), "--driver-name="+standalone.DriverName, "--nvml-library="+library,
			"--kubelet-plugins-directory-path="+p.PluginsDir(), "--container-driver-root="+work, "--web.listen-address=127.0.0.1:0"),
	} {
		command.Env = append(child.Environment(), processors)
		process, startErr := child.Start(command, filepath.Join(p.PluginsDir(), fmt.Sprint(i, ".log")))
		if startErr != nil {
			return used, startErr
		}
		defer func() { err = errors.Join(err, process.Stop(os.Interrupt)) }()
		pids = append(pids, process.PID())
	}

	// The first round is subtracted from the second.
	for _, length := range []time.Duration{idleSettling, idleWindow} {
		if err := probeFor(ctx, "127.0.0.1:"+port, length); err != nil {
			return used, err
		}
		for i, pid := range pids {
			total, err := standalone.ProcessorTimeOf(pid)
			if err != nil {
				return used, fmt.Errorf("%s: %w", idleDaemons[i], err)
			}
			used[i] = total - used[i]
		}
	}
	return used, nil
}

// probeFor probes a plugin as the kubelet does, with a new connection each time.
func probeFor(ctx context.Context, address string, length time.Duration) error {
	const readinessEvery, livenessEvery = 5 * time.Second, 30 * time.Second
	for passed := time.Duration(0); passed < length; passed += readinessEvery {
		services := []string{"readiness"}
		if passed%livenessEvery == 0 {
			services = append(services, "liveness")
		}

		for _, service := range services {
			conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
			if err != nil {
				return err
			}
			_, err = healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{Service: service})
			if err = errors.Join(err, conn.Close()); err != nil {
				return fmt.Errorf("%s probe: %w", service, err)
			}
		}

		select {
		case <-time.After(readinessEvery):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func freePort() (string, error) {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return "", err
	}
	return strconv.Itoa(listener.Addr().(*net.TCPAddr).Port), listener.Close()
}
