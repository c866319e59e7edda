//go:build unix

package main

import "syscall"

// detached keeps a child process out of the reach of Ctrl-C.
func detached() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setsid: true}
}
