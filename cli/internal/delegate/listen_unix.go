//go:build unix

package delegate

import (
	"context"
	"net"
	"os"
	"path/filepath"
)

// listenPrivately listens in a directory that only this user can enter. host is the address for Docker's client.
func listenPrivately(ctx context.Context) (l net.Listener, host string, remove func(), err error) {
	dir, err := os.MkdirTemp("", "muster-")
	if err != nil {
		return nil, "", nil, err
	}
	remove = func() { _ = os.RemoveAll(dir) }
	socket := filepath.Join(dir, "api.sock")
	if l, err = new(net.ListenConfig).Listen(ctx, "unix", socket); err != nil {
		remove()
		return nil, "", nil, err
	}
	return l, "unix://" + socket, remove, nil
}
