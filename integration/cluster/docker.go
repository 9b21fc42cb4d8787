package cluster

import (
	"context"
	"net"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/daemon/node"
	dockerapi "github.com/muster/muster/gateway/docker"
	"github.com/muster/muster/proto/credential"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/worker/describe"
)

func dockerSocketOf(name string) string { return name + "/docker.sock" }

// dockerAPI opens the socket of the daemon's Engine API.
func (l *daemonRun) dockerAPI() (dockerapi.Server, error) {
	n := l.of
	socket, err := l.host.network.listen(l.host, dockerSocketOf(n.Name))
	return dockerapi.Server{
		Socket: socket, Log: l.logger(),
		Dial: func(ctx context.Context) (net.Conn, error) { return l.host.dial(ctx, n.Name, socketOf(n.Name)) },
	}, err
}

// DialDocker connects to a node's Engine API socket. The connection supports CloseWrite.
func DialDocker(ctx context.Context, n *Node) (net.Conn, error) {
	conn, err := n.cluster.network.host(n.Name, n.addr).dial(ctx, n.Name, dockerSocketOf(n.Name))
	if err != nil {
		return nil, err
	}
	return halfCloser{conn.(*end)}, nil
}

// DialSocket connects to the daemon's local socket on a node.
func DialSocket(ctx context.Context, n *Node) (net.Conn, error) {
	return n.cluster.network.host(n.Name, n.addr).dial(ctx, n.Name, socketOf(n.Name))
}

// NetworkOf returns the network as another process on the host sees it.
func NetworkOf(n *Node) node.Network { return n.cluster.network.host(n.Name, n.addr) }

type halfCloser struct{ *end }

// CloseWrite makes the other end read io.EOF after the data already written.
func (h halfCloser) CloseWrite() error {
	h.out <- &packet{at: time.Now(), last: true}
	return nil
}

// DescribeMachine implements LocalService.
func (a *localService) DescribeMachine(ctx context.Context, _ *nodepb.DescribeMachineRequest) (*nodepb.DescribeMachineResponse, error) {
	d, err := a.run.describeMachine(ctx, describe.Given{Hostname: a.run.of.Name, Version: "test", Generic: a.run.of.genericResources()})
	return &nodepb.DescribeMachineResponse{Description: d, OperatingSystem: "Test Linux", StateDir: "/var/lib/muster", CgroupVersion: 2}, err
}

// CheckLogin implements LocalService. Every registry accepts the password "secret".
func (*localService) CheckLogin(_ context.Context, r *nodepb.CheckLoginRequest) (*nodepb.CheckLoginResponse, error) {
	login, err := credential.Parse(r.GetRegistryAuth())
	if err == nil && login.Password != "secret" {
		err = errdefs.ErrUnauthenticated
	}
	return &nodepb.CheckLoginResponse{}, err
}

// LeaderReads returns [node.LeaderReads] of a running node.
func LeaderReads(n *Node) func(context.Context) grpc.ClientConnInterface {
	return node.LeaderReads(n.current().node) //nolint:staticcheck // tests the deprecated function
}
