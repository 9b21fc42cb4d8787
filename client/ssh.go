package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"github.com/muster/muster/client/contexts"
	"github.com/muster/muster/client/endpoint"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/sshconn"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// connectSSH connects to the first host that is a working manager of the context's cluster. If there is none, it uses
// the first host that may be in the cluster, whose own errors then explain the problem. The hosts are tried in turn,
// because ssh may prompt on the terminal.
func connectSSH(ctx context.Context, cfg Config, c contexts.Context) (*grpc.ClientConn, error) {
	if len(c.Hosts) == 1 {
		return connectOnlyHost(ctx, cfg, c)
	}
	var (
		errs []error
		best *grpc.ClientConn
		used endpoint.Endpoint
	)
	c.Hosts = managersFirst(c)
	for i, host := range c.Hosts {
		conn, err := dialSSH(ctx, cfg, host, i < len(c.Hosts)-1)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		isManager, err := checkMember(ctx, conn, c, host)
		errs = append(errs, err)
		if isBetter := isManager || err == nil && best == nil; !isBetter {
			conn.Close()
			continue
		}
		if best != nil {
			best.Close()
		}
		best, used = conn, host
		if isManager {
			break
		}
	}
	if best == nil {
		return nil, errors.Join(append(errs, errOtherManager)...)
	}
	if used != c.Hosts[0] {
		reason := cmp.Or(errs[0], fmt.Errorf("%s is not a working manager", c.Hosts[0]))
		fmt.Fprintf(cfg.notices(), "muster: using %s: %s\n", used, errtext.Line(reason))
	}
	return best, nil
}

// managersFirst returns the hosts, with those last that were no longer managers at the last refresh. A removed server is
// often switched off, and would delay every command.
func managersFirst(c contexts.Context) []endpoint.Endpoint {
	var managers, former []endpoint.Endpoint
	for _, host := range c.Hosts {
		if slices.Contains(c.Managers, host.String()) {
			managers = append(managers, host)
		} else {
			former = append(former, host)
		}
	}
	return append(managers, former...)
}

var errOtherManager = errors.New("if the cluster has another manager, use -H ssh://USER@OTHER-MANAGER")

// connectOnlyHost only warns if the host has left the context's cluster, because a user may be about to set it up again.
func connectOnlyHost(ctx context.Context, cfg Config, c contexts.Context) (*grpc.ClientConn, error) {
	conn, err := dialSSH(ctx, cfg, c.Hosts[0], false)
	if err != nil {
		return nil, fmt.Errorf("%w; %w", err, errOtherManager)
	}
	if c.Cluster == "" {
		return conn, nil
	}
	if _, err := checkMember(ctx, conn, c, c.Hosts[0]); err != nil {
		fmt.Fprintf(cfg.notices(), "muster: warning: %s; %s, or run \"muster context update --endpoint URL %s\"\n", err, errOtherManager, c.Name)
	}
	return conn, nil
}

// checkMember reports whether a daemon is a working manager. It returns an error only if the daemon is certainly
// outside the context's cluster. A locked daemon, for example, reports no cluster ID.
func checkMember(ctx context.Context, conn *grpc.ClientConn, c contexts.Context, to endpoint.Endpoint) (isManager bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	status, _ := nodepb.NewLocalServiceClient(conn).GetStatus(ctx, &nodepb.GetStatusRequest{}) // nil is an unknown state
	switch id := status.GetClusterId(); {
	case status.GetState() == nodepb.GetStatusResponse_STATE_INACTIVE:
		return false, fmt.Errorf("%s is no longer in the cluster of context %s", to, c.Name)
	case id != "" && c.Cluster != "" && id != c.Cluster:
		return false, fmt.Errorf("%s now belongs to a different cluster than context %s", to, c.Name)
	}
	return status.GetState() == nodepb.GetStatusResponse_STATE_ACTIVE && status.GetRole() == clusterpb.NodeRole_NODE_ROLE_MANAGER, nil
}

// dialSSH passes its first connection to gRPC, so that ssh prompts for a password only once.
func dialSSH(ctx context.Context, cfg Config, to endpoint.Endpoint, hasFallback bool) (*grpc.ClientConn, error) {
	target, ok := sshconn.Parse(to.Addr)
	if !ok {
		return nil, errtext.Invalidf("invalid SSH address %q", to.Addr)
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(cfg.Timeout, timeoutOf(to)))
	defer cancel()
	target.HasFallback = hasFallback
	user := sshconn.User{Password: cfg.SudoPassword, Show: func(line string) { fmt.Fprintln(cfg.notices(), line) }}
	first, err := sshconn.Dial(ctx, target, user)
	if err != nil {
		return nil, unreachable(to, err)
	}
	var used atomic.Bool
	conn, err := socketClient(cfg.notices(), func(ctx context.Context) (net.Conn, error) {
		if used.Swap(true) {
			return sshconn.Dial(ctx, target, user)
		}
		return first, nil
	}, userAgent(cfg), reconnectWithin(backoff.DefaultConfig.MaxDelay)) // long backoff: each attempt is an ssh login
	if err != nil {
		return nil, errors.Join(err, first.Close())
	}
	conn.Connect()
	return conn, nil
}
