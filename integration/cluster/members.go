package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"path/filepath"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/muster/muster/daemon/node"
	"github.com/muster/muster/dispatcher/listen"
	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/dispatcher/rpcerror"
	"github.com/muster/muster/ingress"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// Tokens are the join tokens for each role.
type Tokens struct{ Worker, Manager string }

// Node returns the node with the given node ID, or nil.
func (c *Cluster) Node(id string) *Node {
	for _, n := range c.Nodes {
		if n.ID == id {
			return n
		}
	}
	return nil
}

// Local returns a client of the node's daemon, like the one that the init, join and leave commands
// use.
func (n *Node) Local() nodepb.LocalServiceClient {
	return nodepb.NewLocalServiceClient(nodeConn{n.cluster, n, changeTimeout})
}

// Found bootstraps a cluster with the node as its first manager. Other nodes use that cluster's
// join tokens from now on.
func (n *Node) Found(ctx context.Context, r *nodepb.InitClusterRequest) error {
	resp, err := n.Local().InitCluster(ctx, r)
	if err != nil {
		return err
	}
	n.cluster.Tokens = Tokens{Worker: resp.GetWorkerToken(), Manager: resp.GetManagerToken()}
	n.ID, n.role = resp.GetNodeId(), clusterpb.NodeRole_NODE_ROLE_MANAGER
	return nil
}

// Join joins the node to the cluster with a token. It contacts m1 unless another manager is
// specified.
func (n *Node) Join(ctx context.Context, r *nodepb.JoinClusterRequest) error {
	if r.GetRemoteAddr() == "" {
		r.RemoteAddr = n.cluster.Nodes["m1"].ControlAddr()
	}
	resp, err := n.Local().JoinCluster(ctx, r)
	if err == nil {
		n.ID, n.role = resp.GetNodeId(), resp.GetRole()
	}
	return err
}

// Leave makes the node leave its cluster.
func (n *Node) Leave(ctx context.Context, force bool) error {
	_, err := n.Local().LeaveCluster(ctx, &nodepb.LeaveClusterRequest{Force: force})
	if err == nil {
		n.ID, n.role = "", clusterpb.NodeRole_NODE_ROLE_UNSPECIFIED
	}
	return err
}

// ImageUsers queries the managers for the objects that use an image, as the node's daemon does before it removes the
// image. The daemon must be up.
func ImageUsers(ctx context.Context, n *Node, r *dispatchpb.FindImageUsersRequest) (*dispatchpb.FindImageUsersResponse, error) {
	return node.ImageUsers(ctx, n.current().node, r)
}

// AskEndpoints calls the managers' EndpointService, as the node's daemon does for its standalone containers. The
// daemon must be up.
func AskEndpoints(ctx context.Context, n *Node, do func(context.Context, dispatchpb.EndpointServiceClient) error) error {
	return node.AskEndpoints(ctx, n.current().node, do)
}

// FetchFile requests the contents of a secret or config, as the node's daemon does. The daemon must
// be up.
func FetchFile(ctx context.Context, n *Node, r *dispatchpb.FetchFileRequest) (*dispatchpb.FetchFileResponse, error) {
	return node.FetchFile(ctx, n.current().node, r)
}

// Credentials loads the node's credentials from its disk.
func (n *Node) Credentials() (*mtls.Credentials, error) {
	return mtls.Load(filepath.Join(n.dir, "identity"))
}

// DialRaft opens a raft connection to another manager with the given credentials. It waits up to one second for the
// other side to close the connection, and reports whether the connection stayed open.
func (n *Node) DialRaft(ctx context.Context, to *Node, as *mtls.Credentials) (kept bool) {
	outside := n.cluster.network.host(n.Name, n.addr)
	conn, err := listen.DialRaft(ctx, to.ID, to.ControlAddr(), outside.Dial, func() *mtls.Credentials { return as })
	if err != nil {
		return false
	}
	defer conn.Close()
	if err := conn.SetReadDeadline(time.Now().Add(time.Second)); err != nil {
		return false
	}
	_, err = conn.Read(make([]byte, 1))
	return errors.Is(err, os.ErrDeadlineExceeded)
}

// Dial opens a bare connection to another node's control port.
func (n *Node) Dial(ctx context.Context, to *Node) (net.Conn, error) {
	return n.cluster.network.host(n.Name, n.addr).Dial(ctx, to.ControlAddr())
}

// Near adds a host network that the node reaches directly.
func (n *Node) Near(other ingress.Nearby) {
	w := n.cluster.network
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hostNetworks[n.Name] = append(w.hostNetworks[n.Name], other)
}

// Connect opens a connection to another node's control port with the given credentials, or
// unauthenticated if they are nil.
func (n *Node) Connect(to *Node, as *mtls.Credentials) (*grpc.ClientConn, error) {
	secure := credentials.NewTLS(&tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{listen.ProtocolGRPC},
		InsecureSkipVerify: true, // a node outside a cluster has no root CA yet
	})
	if as != nil {
		secure = mtls.ClientCredentials(func() *mtls.Credentials { return as }, mtls.Peer{})
	}
	outside := n.cluster.network.host(n.Name, n.addr)
	return grpc.NewClient("passthrough:"+to.ControlAddr(), append(rpcerror.DialOptions(),
		grpc.WithTransportCredentials(secure), grpc.WithContextDialer(outside.Dial))...)
}
