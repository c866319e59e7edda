package cluster

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
)

// registriesFolder, in a node's configuration, has a directory for each registry.
const registriesFolder = "certs.d"

// Listen opens a free TCP port on the control plane's machine, which this host and all nodes
// reach. It is for the test's own servers, such as a registry.
func (c *Cluster) Listen() (listener net.Listener, err error) {
	if c.state.Kind {
		return nil, errors.New("listen in the cluster's network: not possible in a cluster of kind's")
	}
	err = c.controlPlane.inside(func() (err error) {
		listener, err = net.Listen("tcp4", net.JoinHostPort(c.network().controlPlane(), "0"))
		return err
	})
	return listener, err
}

// TrustRegistry has all nodes trust a PEM certificate when they pull from host:port.
func (c *Cluster) TrustRegistry(address string, certificate []byte) error {
	for _, node := range c.nodes {
		dir := filepath.Join(node.config(registriesFolder), address)
		err := os.MkdirAll(dir, 0o755)
		if err == nil {
			err = writeFile(filepath.Join(dir, "ca.crt"), certificate, 0o644)
		}
		if err != nil {
			return fmt.Errorf("have %s trust the registry %s: %w", node.Name, address, err)
		}
	}
	return nil
}
