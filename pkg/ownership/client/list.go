package client

import (
	"context"
	"errors"
	"fmt"

	ownershipv1 "apportion.dev/apportion/api/ownership/v1"
	"apportion.dev/apportion/pkg/ownership"
	"apportion.dev/apportion/pkg/ownership/wire"
)

// List asks the service once. It needs no Run, and does not change what Current returns.
func (c *Client) List(ctx context.Context) (_ ownership.Snapshot, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("ownership service at %s: %w", c.socket, err)
		}
	}()
	conn, err := c.connect()
	if err != nil {
		return ownership.Snapshot{}, err
	}
	response, err := ownershipv1.NewOwnershipClient(conn).List(ctx, &ownershipv1.ListRequest{})
	if err := errors.Join(err, conn.Close()); err != nil {
		return ownership.Snapshot{}, err
	}
	return wire.SnapshotFromProto(response.GetSnapshot())
}
