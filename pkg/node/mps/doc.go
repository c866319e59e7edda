// Package mps gives shares of a GPU a part of its compute, through NVIDIA's Multi-Process Service
// (MPS): one control daemon per GPU, started for the first claim that wants it and stopped after
// the last.
//
// A [Supervisor] runs the daemons, in a container of its own: GPU work of MPS
// clients dies with its daemon, so a restart of the plugin must not touch it. The
// plugin asks it through a [Client], and [Edits] are what a container needs to use a
// daemon. They talk HTTP and JSON over a Unix socket that only root reaches.
//
// The package knows GPUs and claims by their UIDs. It does not know Kubernetes objects or
// policy: who may have how much is decided elsewhere.
//
// # Folders
//
// Below the supervisor's folder, each GPU has one named by its UUID, with
//
//	pipe  the daemon's sockets, /tmp/nvidia-mps in containers, read-only there
//	shm   the server's /dev/shm
//	log   the daemon's log directory; in the foreground it writes to the supervisor's log instead
//
// Beside it lies the GPU's shared memory, a tmpfs of bounded size, with the server's directory and one
// for each claim. A claim's directory is /dev/shm in its containers, and has hard links to the server's
// files cuda.shm.*, and nothing else of the server or of other claims.
//
// An isolated daemon (see [Options.Isolate]) has a mount namespace, in which these
// folders are where the containers see them. So the paths of its sockets stay below
// the 107 bytes that Linux allows, a server that runs as another user reaches them
// although the supervisor's folder is closed to it, and daemons of two GPUs share no
// memory.
//
// # What MPS does not protect
//
// According to its documentation MPS is for processes that trust each other, and this
// package cannot change that:
//
//   - A fault of one client ends all clients on the GPU.
//   - The percentage and the memory limit of MPS ("pinned device memory") are in the
//     container's environment, where a process can raise its own, up to the daemon's
//     [Limits]. Only a limit that is set through NVML holds against that.
//   - All clients of a server can write its files cuda.shm.*.
//   - A process that reaches the control socket can send the daemon commands, such as
//     "quit". The supervisor starts such a daemon again; its clients are lost.
//   - With [Options.MultiUser], the daemon's server runs as root and serves all users. Without it,
//     and with drivers before 555, a client of one user starts when the last client of another
//     user has ended.
//
// The package does protect this: a container sees only the sockets and the memory of its own GPU's
// daemon, not the host's shared memory or processes. It cannot replace the daemon's sockets or
// plant links for a daemon that runs as root, because it has that folder read-only, which still
// lets it connect to sockets on Linux. The supervisor's own folder and socket are closed to all but
// root.
package mps
