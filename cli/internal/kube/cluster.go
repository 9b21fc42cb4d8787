package kube

import (
	"context"
	"encoding/base64"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client"
	"github.com/muster/muster/client/endpoint"
	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/role"
)

// cluster is the cluster entry of a kubeconfig.
type cluster struct {
	name string

	Server string `yaml:"server"`
	// ServerName is set if the host of Server is not in the managers' certificates.
	ServerName string `yaml:"tls-server-name,omitempty"`
	CA         string `yaml:"certificate-authority-data"`
}

// findCluster returns the address and the root CA of the Kubernetes API. server overrides the address.
func findCluster(ctx context.Context, env *command.Env, server string) (cluster, error) {
	u, err := url.Parse(server)
	if server != "" && (err != nil || u.Scheme != "https" || u.Hostname() == "" || strings.Trim(u.Path, "/") != "") {
		return cluster{}, command.Misusef("--server %.100q: use https://HOST[:PORT]", server)
	}
	conn, err := env.Control()
	if err != nil {
		return cluster{}, err
	}
	got, err := controlpb.NewClusterServiceClient(conn).GetCluster(ctx, &controlpb.GetClusterRequest{})
	if err != nil {
		return cluster{}, err
	}
	if err := feature.Kubernetes.Require(got.GetCluster(), "the Kubernetes API"); err != nil {
		return cluster{}, err
	}
	addr, err := findAddress(ctx, env, conn)
	if err != nil {
		return cluster{}, err
	}
	if server == "" {
		u = &url.URL{Scheme: "https", Host: addr}
	}
	c := cluster{name: fmt.Sprintf("muster-%.8s", got.GetCluster().GetId()), Server: u.String(), CA: base64.StdEncoding.EncodeToString(got.GetCluster().GetRootCa())}
	if !slices.Contains(got.GetCluster().GetSpec().GetTlsSans(), u.Hostname()) {
		c.ServerName = client.ManagerName()
	}
	return c, nil
}

// findAddress returns HOST:PORT of a manager that serves the API. It prefers the node that the client is connected to.
func findAddress(ctx context.Context, env *command.Env, conn grpc.ClientConnInterface) (string, error) {
	status, err := nodepb.NewLocalServiceClient(conn).GetStatus(ctx, &nodepb.GetStatusRequest{})
	if err != nil {
		return "", err
	}
	nodes, err := client.ListNodes(ctx, controlpb.NewNodeServiceClient(conn))
	if err != nil {
		return "", err
	}
	var best *clusterpb.Node
	for _, v := range nodes {
		n := v.GetNode()
		if n.GetRole() == role.Manager && n.GetDescription().GetKubeAddr() != "" && (best == nil || lifecycle.Down(best) || n.GetId() == status.GetNodeId()) {
			best = n
		}
	}
	listen, err := netip.ParseAddrPort(best.GetDescription().GetKubeAddr())
	if err != nil {
		return "", fmt.Errorf("no manager serves the Kubernetes API: start a manager's daemon with --kube-addr :6443, or set kube-addr in its /etc/muster/daemon.yaml and restart it: %w", errdefs.ErrFailedPrecondition)
	}
	if !listen.Addr().IsUnspecified() {
		return listen.String(), nil
	}
	host := call.Host(best.GetDescription().GetControlAddr())
	// Prefer the context's host, which is known to be reachable. The advertised address may be private.
	if c, err := env.Selected(); err == nil && len(c.Hosts) == 1 && c.Hosts[0].Scheme == endpoint.TCP && best.GetId() == status.GetNodeId() {
		host = call.Host(c.Hosts[0].Addr)
	}
	return net.JoinHostPort(host, strconv.Itoa(int(listen.Port()))), nil
}
