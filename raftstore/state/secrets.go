package state

import (
	"cmp"
	"maps"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

// KindSecrets is the kind of the cluster's singleton set of secrets.
const KindSecrets Kind = "secrets"

func secretsKind() *kind[*clusterpb.ClusterSecrets] {
	return &kind[*clusterpb.ClusterSecrets]{
		name: KindSecrets,
		item: func(s *clusterpb.ClusterSecrets) *raftpb.SnapshotItem {
			return &raftpb.SnapshotItem{Kind: &raftpb.SnapshotItem_Secrets{Secrets: s}}
		},
		object: (*raftpb.SnapshotItem).GetSecrets,
		shiftTimes: func(old *clusterpb.ClusterSecrets, by time.Duration) *clusterpb.ClusterSecrets {
			s := shallow(old)
			shiftBack(by, &s.GossipKeysAt)
			s.JoinTokens = shiftJoinTokens(old.GetJoinTokens(), by)
			if keys := old.GetTokenKeys(); keys != nil {
				s.TokenKeys = shallow(keys)
				shiftBack(by, &s.TokenKeys.PreviousUntil)
			}
			return s
		},
	}
}

// Secrets returns the cluster's manager-only secrets, or nil before they are created.
func (s *State) Secrets() *clusterpb.ClusterSecrets { return objectsOf(s).secrets.one() }

// RotateJoinSecret replaces the secret with which nodes join in a role, and deletes the role's created tokens.
func RotateJoinSecret(role clusterpb.NodeRole, secret string) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_RotateJoinSecret{
		RotateJoinSecret: &raftpb.RotateJoinSecret{Role: role, Secret: secret},
	}}
}

// RotateGossipKeys replaces the gossip keys at the given version of the secrets.
func RotateGossipKeys(version uint64, keys [][]byte) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_RotateGossipKeys{
		RotateGossipKeys: &raftpb.RotateGossipKeys{Version: version, Keys: keys},
	}}
}

func (tx *tx) rotateJoinSecret(r *raftpb.RotateJoinSecret) error {
	old := tx.secrets.one()
	if old == nil {
		return noCluster()
	}
	next := shallow(old)
	switch r.GetRole() {
	case clusterpb.NodeRole_NODE_ROLE_WORKER:
		next.WorkerSecret = r.GetSecret()
	case clusterpb.NodeRole_NODE_ROLE_MANAGER:
		next.ManagerSecret = r.GetSecret()
	default:
		return reject(invalid, "role %s: use worker or manager", r.GetRole())
	}
	next.JoinTokens = joinTokensExcept(old, func(t *clusterpb.JoinToken) bool { return t.GetRole() == r.GetRole() })
	tx.setSecrets(next)
	return nil
}

func (tx *tx) rotateGossipKeys(r *raftpb.RotateGossipKeys) error {
	old := tx.secrets.one()
	if old == nil {
		return noCluster()
	}
	if err := checkVersion("the set of secrets", old.GetVersion(), r.GetVersion()); err != nil {
		return err
	}
	next := shallow(old)
	next.GossipKeys, next.GossipKeysAt = r.GetKeys(), timestamppb.New(tx.now)
	if next.GossipRotationsDue > 0 {
		next.GossipRotationsDue--
	}
	tx.setSecrets(next)
	return nil
}

// PutTokenKeys replaces the keys of service account tokens at the given version of the secrets.
func PutTokenKeys(version uint64, keys *clusterpb.TokenKeys) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_PutTokenKeys{PutTokenKeys: &raftpb.PutTokenKeys{Version: version, Keys: keys}}}
}

func (tx *tx) putTokenKeys(p *raftpb.PutTokenKeys) error {
	old := tx.secrets.one()
	if old == nil {
		return noCluster()
	}
	if err := checkVersion("the set of secrets", old.GetVersion(), p.GetVersion()); err != nil {
		return err
	}
	next := shallow(old)
	next.TokenKeys = p.GetKeys()
	tx.setSecrets(next)
	return nil
}

// setUnlockKey ensures that an unlock key exists if and only if the cluster's spec enables
// autolock. It uses the given key, or else the existing one.
func (tx *tx) setUnlockKey(given string) error {
	old, key := tx.secrets.one(), ""
	if tx.cluster.one().GetSpec().GetAutolock() {
		if key = cmp.Or(given, old.GetUnlockKey()); key == "" {
			return reject(invalid, "autolock needs an unlock key")
		}
	}
	if key != old.GetUnlockKey() {
		next := shallow(old)
		next.UnlockKey = key
		tx.setSecrets(next)
	}
	return nil
}

// outdateGossipKeys marks all gossip keys as compromised by requesting three rotations. There are
// at most three keys, and each rotation replaces one.
func (tx *tx) outdateGossipKeys() {
	old := tx.secrets.one()
	if old == nil {
		return
	}
	const keys = 3
	next := shallow(old)
	next.GossipRotationsDue = keys
	tx.setSecrets(next)
}

func (tx *tx) setSecrets(s *clusterpb.ClusterSecrets) {
	s.Version = tx.index
	set(tx, &tx.secrets, s)
}

// SetPublishedHost records that a host may have address records of the cluster, or that it has none left.
func SetPublishedHost(p *raftpb.SetPublishedHost) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_SetPublishedHost{SetPublishedHost: p}}
}

func (tx *tx) setPublishedHost(p *raftpb.SetPublishedHost) error {
	if tx.secrets.one() == nil {
		return noCluster()
	}
	next := shallow(tx.secrets.one())
	next.PublishedHosts = maps.Collect(maps.All(next.GetPublishedHosts()))
	next.PublishedHosts[p.GetHost()] = p.GetErr()
	if p.GetDelete() {
		delete(next.GetPublishedHosts(), p.GetHost())
	}
	tx.setSecrets(next)
	return nil
}
