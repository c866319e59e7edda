package main

import (
	"os"
	"os/exec"
	"runtime"
)

// openBrowser does nothing without a desktop. It does not wait, as the browser may outlive the map.
func openBrowser(address string) error {
	var browser *exec.Cmd
	switch {
	case runtime.GOOS == "darwin":
		browser = exec.Command("open", address)
	case runtime.GOOS == "windows":
		browser = exec.Command("rundll32", "url.dll,FileProtocolHandler", address)
	case os.Getenv("DISPLAY") == "" && os.Getenv("WAYLAND_DISPLAY") == "":
		return nil
	default:
		browser = exec.Command("xdg-open", address)
	}
	browser.SysProcAttr = detached()
	if err := browser.Start(); err != nil {
		return err
	}
	return browser.Process.Release()
}
