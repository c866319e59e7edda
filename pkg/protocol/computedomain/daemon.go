package computedomain

import (
	"path/filepath"

	"apportion.dev/apportion/pkg/protocol/stored"
)

// PeersAnnotation has the [Peers] on each pod of apportion-imex.
const PeersAnnotation = "apportion.dev/imex-peers"

// Peers is what the operator tells the supervisor of a node's IMEX daemon.
type Peers struct {
	stored.Header
	Clique string `json:"clique"`
	// Addresses has one for each slot of the clique, empty where no daemon is. Slot is the node's own.
	Addresses []string `json:"addresses,omitempty"`
	Slot      int      `json:"slot"`
	// Problem says why the node has no slot.
	Problem string `json:"problem,omitempty"`
}

// DaemonStatus is what the supervisor writes to each connection of its [StatusSocket].
type DaemonStatus struct {
	// Problem says why the daemon must get no new job, and is empty if it is ready.
	Problem string `json:"problem,omitempty"`
	// Clique is the one that it was started for; empty for a service of the host.
	Clique string `json:"clique,omitempty"`
}

// DaemonDir is the supervisor's directory in that of the GPU driver. It is locked while a daemon runs.
func DaemonDir(driverDir string) string { return filepath.Join(driverDir, "imex") }

// StatusSocket is where the supervisor answers.
func StatusSocket(driverDir string) string { return filepath.Join(DaemonDir(driverDir), "status.sock") }

// SpecPattern matches the CDI specs of the claims that are prepared.
func SpecPattern(cdiRoot string) string { return filepath.Join(cdiRoot, Driver+"-claim_*.json") }
