package driverfiles

import "errors"

// Unsupported returns an error if the node's files show a platform on which Apportion does not work.
// Daemons use it only to explain a failure, because no such machine was tested.
func (s Search) Unsupported() error {
	switch {
	case s.has("dev/dxg"):
		return errors.New("this machine runs WSL2, which Apportion does not support")
	case s.has("etc/nv_tegra_release"):
		return errors.New("this machine is a Jetson, which Apportion does not support")
	}
	return nil
}

// Ldconfig returns the node's path of ldconfig on NixOS. It is empty elsewhere, where the path is the usual one.
func (s Search) Ldconfig() string {
	const onNixOS = "/run/current-system/sw/bin/ldconfig"
	if s.has(onNixOS) {
		return onNixOS
	}
	return ""
}

// CheckLdconfig fails if the node lacks the program that NVIDIA's hook runs for each container. That is
// known only if this process sees the node's whole system.
func (s Search) CheckLdconfig() error {
	if !s.Auto || !s.has("etc/os-release") || s.has("sbin/ldconfig") || s.has("sbin/ldconfig.real") || s.Ldconfig() != "" {
		return nil
	}
	return errors.New("the machine has no /sbin/ldconfig, which NVIDIA's hook runs; install it, or link it there")
}

func (s Search) has(name string) bool {
	_, _, err := resolve(s.dir(), name)
	return err == nil
}
