package docker

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"net/netip"

	"github.com/moby/moby/api/types/swarm"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/rootca"
	"github.com/muster/muster/proto/spec"
)

// Swarm is a daemon's view of its cluster, as "docker info" shows it.
type Swarm struct {
	swarm.Info
	Cluster *Cluster `json:",omitempty"` // nil unless this node is a manager
}

// Cluster holds the cluster ID, the only field of Docker's cluster info that a daemon stores locally.
type Cluster struct{ ID string }

// SwarmOf returns s in Docker's shape. Managers are identified only by address.
func SwarmOf(s *nodepb.GetStatusResponse) Swarm {
	out := Swarm{Info: swarm.Info{
		NodeID:           s.GetNodeId(),
		NodeAddr:         s.GetNodeAddr(),
		LocalNodeState:   word[swarm.LocalNodeState](s.GetState(), "STATE_"),
		ControlAvailable: s.GetRole() == clusterpb.NodeRole_NODE_ROLE_MANAGER,
		Error:            s.GetErr(),
	}}
	for _, addr := range s.GetManagers() {
		out.RemoteManagers = append(out.RemoteManagers, swarm.Peer{Addr: addr})
	}
	if out.ControlAvailable {
		out.Cluster = &Cluster{s.GetClusterId()}
	}
	return out
}

// ClusterName is the name of every cluster, as in Swarm.
const ClusterName = "default"

// ClusterInfoOf returns c in Docker's shape, with the defaults filled in.
func ClusterInfoOf(c *clusterpb.Cluster) swarm.ClusterInfo {
	out := swarm.ClusterInfo{
		ID: c.GetId(), Meta: meta(c), DataPathPort: c.GetDataPathPort(),
		Spec: swarm.Spec{
			Annotations:      swarm.Annotations{Name: ClusterName, Labels: labels(c.GetSpec().GetLabels())},
			Orchestration:    swarm.OrchestrationConfig{TaskHistoryRetentionLimit: new(int64(spec.HistoryLimit(c.GetSpec())))},
			Raft:             RaftConfigOf(c.GetSpec()),
			EncryptionConfig: swarm.EncryptionConfig{AutoLockManagers: c.GetSpec().GetAutolock()},
			Dispatcher:       swarm.DispatcherConfig{HeartbeatPeriod: spec.HeartbeatPeriod(c.GetSpec())},
			CAConfig:         caConfig(c.GetSpec()),
		},
		TLSInfo: tlsInfo(rootca.Trusted(c)), RootRotationInProgress: c.GetRootRotation() != nil,
	}
	pools, _ := spec.AddrPools(c) // omit the IPv6 pools, which Docker does not have
	for _, pool := range pools {
		if prefix, err := netip.ParsePrefix(pool.GetPrefix()); err == nil {
			out.DefaultAddrPool, out.SubnetSize = append(out.DefaultAddrPool, prefix), pool.GetSubnetBits()
		}
	}
	return out
}

// RaftConfigOf returns the raft settings of s, with the defaults filled in. The default ticks are Docker's.
func RaftConfigOf(s *clusterpb.ClusterSpec) swarm.RaftConfig {
	const electionTick, heartbeatTick, slowFollowerEntries = 10, 1, 10_240
	return swarm.RaftConfig{
		SnapshotInterval: spec.SnapshotInterval(s), KeepOldSnapshots: new(spec.MaxSnapshots(s)),
		LogEntriesForSlowFollowers: cmp.Or(s.GetSlowFollowerEntries(), slowFollowerEntries),
		ElectionTick:               int(cmp.Or(s.GetElectionTick(), electionTick)),
		HeartbeatTick:              int(cmp.Or(s.GetHeartbeatTick(), heartbeatTick)),
	}
}

func caConfig(s *clusterpb.ClusterSpec) swarm.CAConfig {
	out := swarm.CAConfig{NodeCertExpiry: spec.CertExpiry(s), ForceRotate: s.GetForceRotate()}
	for _, e := range s.GetExternalCas() {
		out.ExternalCAs = append(out.ExternalCAs, &swarm.ExternalCA{
			Protocol: swarm.ExternalCAProtocolCFSSL, URL: e.GetUrl(), Options: e.GetOptions(), CACert: string(e.GetCaCert()),
		})
	}
	return out
}

// NodeTLSInfo returns a node's trust root and certificate issuer. If a node reports no roots, it has not seen a CA
// rotation, so NodeTLSInfo uses the cluster's root.
func NodeTLSInfo(c *clusterpb.Cluster, n *clusterpb.Node) swarm.TLSInfo {
	if roots := n.GetDescription().GetTrustedRoots(); len(roots) > 0 {
		return tlsInfo(roots)
	}
	return tlsInfo(c.GetRootCa())
}

// tlsInfo describes trusted roots as Docker does. During a rotation, the old root is shown as the
// trust root and the new root as the issuer.
func tlsInfo(rootsPEM []byte) (info swarm.TLSInfo) {
	for block, rest := pem.Decode(rootsPEM); block != nil; block, rest = pem.Decode(rest) {
		if info.TrustRoot == "" {
			info.TrustRoot = string(pem.EncodeToMemory(block))
		}
		if root, err := x509.ParseCertificate(block.Bytes); err == nil {
			info.CertIssuerSubject, info.CertIssuerPublicKey = root.RawSubject, root.RawSubjectPublicKeyInfo
		}
	}
	return info
}
