package node

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/daemon/address"
	"github.com/muster/muster/internal/finding/overlay"
	"github.com/muster/muster/manager/founding"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// bootstrap creates a new cluster with this node as its first manager.
func (n *Node) bootstrap(ctx context.Context, r *nodepb.InitClusterRequest) (*nodepb.InitClusterResponse, error) {
	end, err := n.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer end()
	if r.GetForceNewCluster() && n.member.Load() != nil {
		return recoverer{node: n}.forceNewCluster(ctx, r)
	}
	if err := n.checkNotMember(); err != nil {
		return nil, err
	}
	if r.GetForceNewCluster() && n.cfg.hasManagerState() {
		return nil, fmt.Errorf("%s contains manager state that the daemon has not loaded: keep a copy, "+
			"restart the daemon with the manager's entire state directory, and repeat the command: %w", n.cfg.raftDir(), errdefs.ErrFailedPrecondition)
	}
	h, err := n.cfg.Network.Host()
	if err != nil {
		return nil, err
	}
	s, err := h.Resolve(r.GetAdvertiseAddr(), r.GetListenAddr(), r.GetDataPathAddr())
	if err != nil {
		return nil, err
	}
	own, routed := h.InUse()
	f, err := founding.New(ctx, founding.Request{
		Spec: r.GetSpec(), AddrPools: h.AddrPools(r.GetDefaultAddrPools()), SubnetBits: r.GetDefaultAddrPoolMaskLength(), DataPathPort: r.GetDataPathPort(),
		EncryptDataPath: r.GetEncryptDataPath(),
		ControlAddr:     s.Advertise.String(), Availability: r.GetAvailability(), InUse: own, Routed: routed,
	})
	if err != nil {
		return nil, err
	}
	warnings, err := h.CheckPorts(n.cfg.Network.Listen, s, address.Ports{Gossip: n.cfg.GossipPort, DataPath: f.Cluster.GetDataPathPort(), Encrypted: r.GetEncryptDataPath()})
	if err != nil {
		return nil, err
	}
	if r.GetForceNewCluster() {
		warnings = append(warnings, `this host had no cluster to recover, so the new cluster is empty: to recover another one, `+
			`run "muster swarm leave --force" here, and then "muster swarm recover" on one of its managers`)
	}
	if s.CheckNAT(r.GetDataPathAddr()) != nil {
		warnings = append(warnings, fmt.Sprintf(`%s is not assigned to an interface of this host: unless a router translates it to %s, `+
			`correct it with "muster swarm move --advertise-addr IP"`, s.PublicDataPath, s.DataPath))
	}
	warnings = append(warnings, overlay.Warnings(s.AdvertisedDataPath(), r.GetEncryptDataPath())...)
	if err := n.become(ctx, s, f.Credentials, origin{founding: f, format: f.Cluster.GetFormat(), unlockKey: f.UnlockKey()}); err != nil {
		return nil, err
	}
	return initResponse(s, f.Node.GetId(), f.Cluster.GetRootCa(), f.Cluster, warnings...)
}

// initResponse returns the response with the tokens and address that other nodes use to join.
func initResponse(s address.Settings, nodeID string, rootCA []byte, secrets founding.Secrets, warnings ...string) (*nodepb.InitClusterResponse, error) {
	worker, manager, err := founding.Tokens(rootCA, secrets)
	if err != nil {
		return nil, err
	}
	return &nodepb.InitClusterResponse{
		NodeId: nodeID, WorkerToken: worker, ManagerToken: manager, ControlAddr: s.Advertise.String(), Warnings: warnings,
	}, nil
}
