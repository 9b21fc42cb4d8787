// Package standalone runs the containers that belong to a node instead of a service. See DESIGN.md.
package standalone

import (
	"context"
	"net/netip"

	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// Networks gives containers their network namespaces. Its methods may be called concurrently for different containers,
// and neither modify nor retain their arguments.
type Networks interface {
	// Check validates an endpoint and returns the ID of its network. An unknown network is NotFound.
	Check(ctx context.Context, e *standalonepb.EndpointSpec) (networkID string, err error)
	// Attach makes a container's network namespace match its name, hostname, DNS servers, endpoints and ports. It
	// creates the namespace if there is none, and otherwise keeps the addresses and ports that the container has. The
	// caller has expanded publish_all into ports. On return, the container can resolve names. After an error, nothing
	// has changed.
	Attach(ctx context.Context, c *standalonepb.Container) (*standalonepb.Sandbox, error)
	// Detach frees a container's namespace, addresses and ports. It is idempotent.
	Detach(ctx context.Context, containerID string) error
	// Restore is the first call after the daemon starts. It adopts the sandboxes of the containers that still run, and
	// removes all others.
	Restore(ctx context.Context, running []*standalonepb.Container) error
	// HostGateway returns the host's address in the default bridge, for which "host-gateway" stands.
	HostGateway() (netip.Addr, error)
}
