// Package admission is the webhook, which both changes and validates objects. It turns the GPU
// requests in the limits of new pods into claims, and adds the node affinity for packing. It refuses
// the parameters that a node would refuse, and the devices that quotas forbid or have no room for,
// and it warns of likely mistakes. docs/development/architecture.md lists its paths.
//
// It reads and writes the objects that these answers need, and keeps its own certificate. The
// meaning of parameters is in api/resource, and that of requests, packing and quotas on GPU memory
// is in pkg/protocol. It must not read hardware or allocate devices.
package admission
