package fakegpu

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"golang.org/x/sys/unix"
)

// SetClientsBlock switches on or off that every other open NVML client keeps the MIG mode from
// changing and instances from being destroyed, with ERROR_IN_USE and without being listed as a
// process. A second Init in the caller's own process counts as such a client. A client also ends
// when its Machine is garbage collected, so defer its Shutdown to keep it open.
//
// This is the worst that is known of real drivers. The kernel module refuses to destroy an
// instance to which any client is subscribed (open-gpu-kernel-modules 595, kernel_mig_manager.c;
// NVIDIA/DCGM, issue 276), and the MIG User Guide ("Enable MIG Mode") has monitoring daemons
// stopped before the mode is changed. Which calls of NVML make a client count is not published.
func (m *Machine) SetClientsBlock(on bool) error {
	return m.update(func(st *state) error {
		st.MIG.ClientsBlock = on
		return nil
	})
}

// attach marks this library as a client of the machine, by a read lock on the machine's directory
// that ends with the process. The caller holds l.mu.
func (l *library) attach() error {
	dir, err := os.Open(l.machine.store.dir)
	if err != nil {
		return err
	}
	lock := unix.Flock_t{Type: unix.F_RDLCK, Whence: io.SeekStart}
	if err := unix.FcntlFlock(dir.Fd(), unix.F_OFD_SETLK, &lock); err != nil {
		return errors.Join(fmt.Errorf("lock %s: %w", dir.Name(), err), dir.Close())
	}
	l.attached = dir
	return nil
}

// detach undoes attach. The caller holds l.mu.
func (l *library) detach() nvml.Return {
	dir := l.attached
	l.attached = nil
	return returnOf(dir.Close())
}

// blocked says whether other clients keep a caller, who holds a number of this library's Inits,
// from changing MIG.
func (l *library) blocked(st *state, own int) (blocked bool, err error) {
	if !st.MIG.ClientsBlock {
		return false, nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.users > own {
		return true, nil
	}
	dir := l.attached
	if dir == nil {
		if dir, err = os.Open(st.dir); err != nil {
			return false, err
		}
		defer func() { err = errors.Join(err, dir.Close()) }()
	}
	// The kernel reports only the locks of other open files.
	lock := unix.Flock_t{Type: unix.F_WRLCK, Whence: io.SeekStart}
	if err := unix.FcntlFlock(dir.Fd(), unix.F_OFD_GETLK, &lock); err != nil {
		return false, fmt.Errorf("look for the clients of %s: %w", st.dir, err)
	}
	return lock.Type != unix.F_UNLCK, nil
}

// administer is changeGPU for a change of MIG by an administrator, who holds no Init.
func (m *Machine) administer(id string, change func(gpuView) error) error {
	return m.changeGPU(id, func(v gpuView) (err error) {
		if v.blocked, err = m.library.blocked(v.state, 0); err != nil {
			return err
		}
		return change(v)
	})
}
