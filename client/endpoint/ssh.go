package endpoint

import (
	"context"
	"net"

	"github.com/muster/muster/internal/sshconn"
)

// DialSSH runs the system's ssh for the Addr of an ssh endpoint, and returns once the daemon has
// sent its first byte. ctx limits only that wait. The error quotes ssh's stderr.
func DialSSH(ctx context.Context, addr string) (net.Conn, error) {
	target, ok := sshconn.Parse(addr)
	if !ok {
		return nil, errSyntax
	}
	return sshconn.Dial(ctx, target, sshconn.User{})
}
