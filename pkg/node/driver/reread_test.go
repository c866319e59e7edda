package driver

import (
	"testing"

	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/cdi"
	"apportion.dev/apportion/pkg/node/follow"
	"apportion.dev/apportion/pkg/node/prepare"
)

func TestAReadingThatANewerOneOvertakesIsRepeated(t *testing.T) {
	preparer, err := prepare.New(prepare.Options{Dir: t.TempDir(), Specs: &cdi.Writer{}})
	if err != nil {
		t.Fatal(err)
	}

	for _, underWay := range []chan follow.Reread{nil, make(chan follow.Reread)} {
		loop := &hardwareLoop{preparer: preparer, fence: &fencing{}, loans: loans{preparer: preparer}, found: make(chan inventory.Node, 1), reread: underWay}
		loop.source = &directedSource{}
		loop.source.(*directedSource).newest.Store(&inventory.Node{})
		loop.found <- inventory.Node{}
		loop.next(t.Context())
		if want := underWay != nil; loop.readTwice != want {
			t.Errorf("another reading follows: %t, want %t", loop.readTwice, want)
		}
	}
}
