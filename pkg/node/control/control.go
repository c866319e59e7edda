// Package control is what an administrator on a node asks of its driver, over a Unix socket
// in the driver's folder. Only root can connect to it.
package control

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/health"
)

// SocketName is the socket's name in the driver's folder. It is as short as the name of the socket
// for the kubelet, so that if one path is short enough, so is the other.
const SocketName = "ctl.sock"

// Driver is what answers.
type Driver interface {
	// GPUHealth are the records of all GPUs, by PCI address.
	GPUHealth() []health.Record
	// Status is what the node's GPUNode should say, without times.
	Status() fleet.GPUNodeStatus
	// ClearGPU puts a GPU back into use, named by UUID, PCI address or device.
	ClearGPU(ctx context.Context, gpu string) error
}

// Handler serves a driver over HTTP.
func Handler(d Driver) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /health", serveJSON(d.GPUHealth))
	mux.Handle("GET /status", serveJSON(d.Status))
	mux.HandleFunc("POST /clear/{gpu}", func(w http.ResponseWriter, r *http.Request) {
		if err := d.ClearGPU(r.Context(), r.PathValue("gpu")); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
		}
	})
	return mux
}

func serveJSON[T any](value func() T) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(value()) // The client notices that it is cut off.
	}
}

// Client asks the driver behind a socket.
type Client struct{ Socket string }

// Health are the records of all GPUs, by PCI address.
func (c Client) Health(ctx context.Context) ([]health.Record, error) {
	return get[[]health.Record](ctx, c, "/health")
}

// Status is what the node's GPUNode should say, without times.
func (c Client) Status(ctx context.Context) (fleet.GPUNodeStatus, error) {
	return get[fleet.GPUNodeStatus](ctx, c, "/status")
}

func get[T any](ctx context.Context, c Client, path string) (value T, err error) {
	body, err := c.call(ctx, http.MethodGet, path)
	if err != nil {
		return value, err
	}
	if err := json.Unmarshal(body, &value); err != nil {
		return value, fmt.Errorf("answer of the plugin: %w", err)
	}
	return value, nil
}

// Clear puts a GPU back into use, named by UUID, PCI address or device.
func (c Client) Clear(ctx context.Context, gpu string) error {
	_, err := c.call(ctx, http.MethodPost, "/clear/"+url.PathEscape(gpu))
	return err
}

func (c Client) call(ctx context.Context, method, path string) ([]byte, error) {
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", c.Socket)
	}}
	defer transport.CloseIdleConnections()
	request, err := http.NewRequestWithContext(ctx, method, "http://driver"+path, nil)
	if err != nil {
		return nil, err
	}
	response, err := (&http.Client{Transport: transport}).Do(request)
	if err != nil {
		return nil, fmt.Errorf("the plugin does not answer at %s; run this as root on a node where it runs: %w", c.Socket, err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s", bytes.TrimSpace(body))
	}
	return body, err
}
