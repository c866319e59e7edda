package client

import (
	"strings"
	"testing"

	"apportion.dev/apportion/pkg/ownership/server"
)

func TestListAsksOnceWithoutRun(t *testing.T) {
	socket := socketPath(t)
	c := New(socket)
	if _, err := c.List(t.Context()); err == nil || !strings.Contains(err.Error(), socket) {
		t.Errorf("without a service the error is %v, want the socket's path in it", err)
	}
	s := server.New()
	s.Set(owners(owner("b", "2", "q"), owner("a", "1", "p")), "", noon)
	serve(t, s, socket)
	if got, err := c.List(t.Context()); err != nil || text(got) != "1 a=1/p b=2/q" {
		t.Errorf("got %q, %v", text(got), err)
	}
	if current, _ := c.Current(); current.Generation != 0 {
		t.Errorf("Current is %q after List, want nothing", text(current))
	}
}
