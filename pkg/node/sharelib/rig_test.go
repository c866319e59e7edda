package sharelib

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// gpu and gpuKiB are what testdata/module.c has.
	gpu    = "GPU-01234567-0123-0123-0123-0123456789ab"
	gpuKiB = 80 << 20

	// These are the module's statuses.
	allowed = 0
	refused = 0x51

	// The handles of testdata/client.c.
	clientHandle    = 1
	deviceHandle    = 2
	subdeviceHandle = 3
)

// built has the library, and the programs of testdata.
var built string

func TestMain(m *testing.M) {
	var err error
	built, err = os.MkdirTemp("", "sharelib-")
	status := 1
	if err == nil {
		status = m.Run()
	}

	if err := errors.Join(err, os.RemoveAll(built)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		status = 1
	}
	os.Exit(status)
}

// isEmulated is true under "make test-arm64".
func isEmulated() bool { return strings.HasPrefix(os.Getenv("CC"), "aarch64-linux-gnu") }

// build compiles a library that reads its shares from the working directory.
var build = sync.OnceValue(func() error {
	// Go reuses a test's result unless a file that the test has read has changed.
	sources, err := filepath.Glob("*/*.*")
	for _, source := range sources {
		_, readErr := os.ReadFile(source)
		err = errors.Join(err, readErr)
	}

	output, buildErr := exec.Command("sh", "-ec", `
		CFLAGS='-Werror -DSHARES="shares"' c/build.sh "$0/library.so"
		${CC:-cc} -O1 -shared -fPIC -o "$0/module.so" testdata/module.c
		for name in DLSYM IOCTL; do ${CC:-cc} -O1 -shared -fPIC -D$name -o "$0/$name.so" testdata/wrappers.c; done
		${CC:-cc} -O1 -pthread -o "$0/client" testdata/client.c -ldl`, built).CombinedOutput()
	if buildErr != nil {
		return fmt.Errorf("compile: %w\n%s", buildErr, output)
	}
	return err
})

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// container is a directory with shares' files, in which processes run.
type container struct {
	t        testing.TB
	dir      string
	listener *net.UnixListener
	// preload has the libraries of new processes.
	preload string
}

// newContainer takes the contents of the shares' files, by their paths.
func newContainer(t testing.TB, files map[string]string) *container {
	t.Helper()
	must(t, build())
	dir, err := os.MkdirTemp(built, "")
	must(t, err)
	for name, content := range files {
		path := filepath.Join(dir, "shares", name)
		must(t, os.MkdirAll(filepath.Dir(path), 0o700))
		must(t, os.WriteFile(path, []byte(content), 0o400))
	}

	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(dir, "socket")})
	must(t, err)
	t.Cleanup(func() { must(t, listener.Close()) })
	return &container{t: t, dir: dir, listener: listener, preload: built + "/library.so:" + built + "/module.so"}
}

// withShare is a container with one share of the GPU.
func withShare(t testing.TB, kib int) *container {
	t.Helper()
	return newContainer(t, map[string]string{gpu + "/a": fmt.Sprintln(kib << 10)})
}

// process is a running testdata/client.c.
type process struct {
	t       testing.TB
	conn    net.Conn
	answers *bufio.Reader
	pidFD   int
}

// start returns a new process that has opened the GPU.
func (c *container) start() *process {
	c.t.Helper()
	cmd := exec.Command(built+"/client", "socket")
	cmd.Env = []string{"LD_PRELOAD=" + c.preload}
	if isEmulated() {
		cmd = exec.Command("qemu-aarch64-static", "-L", "/usr/aarch64-linux-gnu", "-E", cmd.Env[0], cmd.Path, "socket")
	}
	cmd.Dir = c.dir
	cmd.Stderr = os.Stderr
	must(c.t, cmd.Start())
	c.t.Cleanup(func() { _ = cmd.Wait() }) // It has been killed.

	return c.accept()
}

// accept returns the process that connects next, and has it open the GPU.
func (c *container) accept() *process {
	c.t.Helper()
	must(c.t, c.listener.SetDeadline(time.Now().Add(time.Minute)))
	conn, err := c.listener.Accept()
	must(c.t, err)

	p := &process{t: c.t, conn: conn, answers: bufio.NewReader(conn)}
	p.pidFD, err = unix.PidfdOpen(p.answer(), 0)
	must(c.t, err)
	c.t.Cleanup(func() {
		p.kill()
		must(c.t, errors.Join(conn.Close(), unix.Close(p.pidFD)))
	})

	p.do("open", 0, 0)
	return p
}

func (p *process) send(command string, a, b int) {
	p.t.Helper()
	_, err := fmt.Fprintln(p.conn, command, a, b)
	must(p.t, err)
}

func (p *process) answer() (number int) {
	p.t.Helper()
	must(p.t, p.conn.SetReadDeadline(time.Now().Add(time.Minute)))
	_, err := fmt.Fscanln(p.answers, &number)
	must(p.t, err)
	return number
}

func (p *process) do(command string, a, b int) int {
	p.t.Helper()
	p.send(command, a, b)
	return p.answer()
}

func (p *process) want(command string, a, b, want int) {
	p.t.Helper()
	if got := p.do(command, a, b); got != want {
		p.t.Fatalf("%s %d %d gives %d, want %d", command, a, b, got, want)
	}
}

// kill returns when the process has ended.
func (p *process) kill() {
	p.t.Helper()
	if err := unix.PidfdSendSignal(p.pidFD, unix.SIGKILL, nil, 0); !errors.Is(err, unix.ESRCH) {
		must(p.t, err)
	}

	for {
		_, err := unix.Poll([]unix.PollFd{{Fd: int32(p.pidFD), Events: unix.POLLIN}}, -1)
		if !errors.Is(err, unix.EINTR) {
			must(p.t, err)
			return
		}
	}
}
