package state

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/api/feature"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rootca"
	"github.com/muster/muster/proto/spec"
)

// KindCluster is the kind of the singleton cluster object.
const KindCluster Kind = "cluster"

func clusterKind() *kind[*clusterpb.Cluster] {
	return &kind[*clusterpb.Cluster]{
		name: KindCluster,
		item: func(c *clusterpb.Cluster) *raftpb.SnapshotItem {
			return &raftpb.SnapshotItem{Kind: &raftpb.SnapshotItem_Cluster{Cluster: c}}
		},
		object:     (*raftpb.SnapshotItem).GetCluster,
		shiftTimes: shiftBackupTimes,
	}
}

// Cluster returns the cluster object, or nil before the cluster is created.
func (s *State) Cluster() *clusterpb.Cluster { return objectsOf(s).cluster.one() }

// CreateCluster creates the cluster object and its secrets.
func CreateCluster(c *raftpb.CreateCluster) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_CreateCluster{CreateCluster: c}}
}

// PutClusterSpec replaces the cluster's spec at the given version.
func PutClusterSpec(version uint64, next *clusterpb.ClusterSpec) *raftpb.Change {
	return PutLockedClusterSpec(version, next, "")
}

// PutLockedClusterSpec is like PutClusterSpec, but also replaces the unlock key if unlockKey is not
// empty. A spec that enables autolock requires a key.
func PutLockedClusterSpec(version uint64, next *clusterpb.ClusterSpec, unlockKey string) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_PutClusterSpec{
		PutClusterSpec: &raftpb.PutClusterSpec{Version: version, Spec: next, UnlockKey: unlockKey},
	}}
}

func (tx *tx) createCluster(c *raftpb.CreateCluster) error {
	if tx.cluster.one() != nil {
		return reject(alreadyExists, "the cluster exists already")
	}
	now := timestamppb.New(tx.now)
	set(tx, &tx.cluster, &clusterpb.Cluster{
		Id:           c.GetId(),
		Version:      tx.index,
		CreatedAt:    now,
		UpdatedAt:    now,
		Spec:         c.GetSpec(),
		RootCa:       c.GetRootCa(),
		DataPathPort: c.GetDataPathPort(),
		AddrPools:    c.GetAddrPools(),
		Format:       c.GetFormat(),
	})
	set(tx, &tx.secrets, &clusterpb.ClusterSecrets{
		Version:       tx.index,
		RootCaKey:     c.GetRootCaKey(),
		WorkerSecret:  c.GetWorkerSecret(),
		ManagerSecret: c.GetManagerSecret(),
		GossipKeys:    c.GetGossipKeys(),
		GossipKeysAt:  now,
	})
	return tx.setUnlockKey(c.GetUnlockKey())
}

func (tx *tx) putClusterSpec(p *raftpb.PutClusterSpec) error {
	old := tx.cluster.one()
	if old == nil {
		return noCluster()
	}
	if err := checkVersion("the cluster", old.GetVersion(), p.GetVersion()); err != nil {
		return err
	}
	c := shallow(old)
	c.Spec = p.GetSpec()
	if longest := spec.LongestCertExpiry(old); longest > spec.CertExpiry(p.GetSpec()) {
		c.LongestCertExpiry = durationpb.New(longest)
	}
	c.Version = tx.index
	c.UpdatedAt = timestamppb.New(tx.now)
	set(tx, &tx.cluster, c)
	if !proto.Equal(old.GetSpec().GetOidc(), c.GetSpec().GetOidc()) {
		tx.applyOIDCSettingsToAll()
	}
	return tx.setUnlockKey(p.GetUnlockKey())
}

// RaiseFormat moves the cluster to a newer state format, provided that the readers argument contains the node IDs of
// all managers.
func RaiseFormat(to uint32, readers []string) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_RaiseFormat{RaiseFormat: &raftpb.RaiseFormat{Format: to, Readers: readers}}}
}

func (tx *tx) raiseFormat(r *raftpb.RaiseFormat) error {
	old := tx.cluster.one()
	if old == nil {
		return noCluster()
	}
	if r.GetFormat() <= format.Of(old) {
		return nil
	}
	for n := range tx.nodes.all() {
		if n.GetRole() == clusterpb.NodeRole_NODE_ROLE_MANAGER && !slices.Contains(r.GetReaders(), n.GetId()) {
			return reject(conflict, "manager %s is not known to read state format %d", n.GetId(), r.GetFormat())
		}
	}
	c := shallow(old)
	c.Format, c.UpdatedAt = r.GetFormat(), timestamppb.New(tx.now)
	set(tx, &tx.cluster, c)
	if !feature.CopyChoices.In(old) && feature.CopyChoices.In(c) {
		tx.recordEarlierChoices()
	}
	if !feature.OrderedDeploys.In(old) && feature.OrderedDeploys.In(c) {
		tx.recordFailedJobs()
	}
	if !feature.ImageTags.In(old) {
		for n := range tx.nodes.all() {
			tx.recordImageTags(nil, n)
		}
	}
	return nil
}

// StartRootRotation starts replacing the root certificate.
func StartRootRotation(r *raftpb.StartRootRotation) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_StartRootRotation{StartRootRotation: r}}
}

// FinishRootRotation makes the new root certificate the only trusted root, and replaces the join secrets.
func FinishRootRotation(workerSecret, managerSecret string) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_FinishRootRotation{
		FinishRootRotation: &raftpb.FinishRootRotation{WorkerSecret: workerSecret, ManagerSecret: managerSecret},
	}}
}

func (tx *tx) startRootRotation(r *raftpb.StartRootRotation) error {
	if err := tx.putClusterSpec(&raftpb.PutClusterSpec{Version: r.GetVersion(), Spec: r.GetSpec()}); err != nil {
		return err
	}
	c, secrets := shallow(tx.cluster.one()), shallow(tx.secrets.one())
	c.RootRotation, secrets.NextRootCaKey = r.GetRotation(), r.GetRootCaKey()
	set(tx, &tx.cluster, c)
	tx.setSecrets(secrets)
	return nil
}

// finishRootRotation rechecks the nodes, because a node may have joined or another rotation may
// have started since the leader's check.
func (tx *tx) finishRootRotation(f *raftpb.FinishRootRotation) error {
	old := tx.cluster.one()
	if !rootca.MayFinish(old, tx.nodes.all()) {
		return nil
	}
	settings := shallow(cmp.Or(old.GetSpec(), new(clusterpb.ClusterSpec)))
	settings.ExternalCas = rootca.ExternalCAs(settings, rootca.Signing(old))
	if err := tx.putClusterSpec(&raftpb.PutClusterSpec{Version: old.GetVersion(), Spec: settings}); err != nil {
		return err
	}
	c, secrets := shallow(tx.cluster.one()), shallow(tx.secrets.one())
	c.RootCa, c.CrossSigned, c.RootRotation = rootca.Signing(old), rootca.CrossSigned(old), nil
	if c.GetBackups() != nil && feature.BackupAfterRotation.In(c) {
		// Bumping the schedule's version cancels a backup attempt that still has the old root, and
		// marks the last backup as outdated. See backup.Outdated.
		c.Backups = shallow(c.GetBackups())
		c.Backups.Version, c.Backups.Failures = tx.index, 0
	}
	secrets.RootCaKey, secrets.NextRootCaKey = secrets.GetNextRootCaKey(), nil
	secrets.WorkerSecret, secrets.ManagerSecret = f.GetWorkerSecret(), f.GetManagerSecret()
	secrets.JoinTokens = nil // they pin the old root
	set(tx, &tx.cluster, c)
	tx.setSecrets(secrets)
	tx.outdateGossipKeys() // the gossip keys were stored together with the old root key
	return nil
}

// SetRecovery records the cluster's last recovery and the nodes that have not been notified of that recovery.
func SetRecovery(r *clusterpb.Recovery) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_SetRecovery{SetRecovery: &raftpb.SetRecovery{Recovery: r}}}
}

func (tx *tx) setRecovery(r *clusterpb.Recovery) error {
	old := tx.cluster.one()
	if old == nil {
		return noCluster()
	}
	c := shallow(old)
	c.Recovery = r
	set(tx, &tx.cluster, c)
	return nil
}

func noCluster() error { return reject(notFound, "there is no cluster yet") }

// revoked reports whether the node was removed and its certificate may still
// be valid.
func (tx *tx) revoked(nodeID string) bool {
	return slices.ContainsFunc(tx.cluster.one().GetRemovedNodes(), func(r *clusterpb.RemovedNode) bool {
		return r.GetId() == nodeID && r.GetExpiresAt().AsTime().After(tx.now)
	})
}

// maxRemovedNodes limits the list of removed nodes. The limit is needed because anyone with the join token can join and
// leave repeatedly, and certificates are valid for months. Dropping a node from this list does not make it a cluster
// member again, because the leader also checks that a node exists in the state.
const maxRemovedNodes = 4_000

// revoke blocks a removed node until its certificate expires. It also prunes expired entries, so
// that the list does not grow forever.
func (tx *tx) revoke(nodeID string, expiresAt *timestamppb.Timestamp) {
	old := tx.cluster.one()
	if old == nil {
		return
	}
	c := shallow(old)
	c.RemovedNodes = nil
	for _, r := range old.GetRemovedNodes() {
		if r.GetId() != nodeID && r.GetExpiresAt().AsTime().After(tx.now) {
			c.RemovedNodes = append(c.RemovedNodes, r)
		}
	}
	c.RemovedNodes = append(c.RemovedNodes, &clusterpb.RemovedNode{Id: nodeID, ExpiresAt: expiresAt})
	c.RemovedNodes = c.GetRemovedNodes()[max(0, len(c.GetRemovedNodes())-maxRemovedNodes):]
	set(tx, &tx.cluster, c)
}

// PutBackupSpec replaces the backup schedule, or removes it if next is nil.
func PutBackupSpec(next *clusterpb.BackupSpec) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_PutBackupSpec{PutBackupSpec: &raftpb.PutBackupSpec{Spec: next}}}
}

// RecordBackup records a backup attempt. It is skipped if the schedule's version has changed.
func RecordBackup(version uint64, attempt *clusterpb.BackupAttempt) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_RecordBackup{RecordBackup: &raftpb.RecordBackup{Version: version, Attempt: attempt}}}
}

// RecordBackupSurvey records the problems at the destination. It is skipped if the schedule's version has changed.
func RecordBackupSurvey(version uint64, survey *clusterpb.BackupSurvey) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_RecordBackup{RecordBackup: &raftpb.RecordBackup{Version: version, Survey: survey}}}
}

// IsBackupSecret reports whether f is the secret that the backup schedule names.
func IsBackupSecret(c *clusterpb.Cluster, f *clusterpb.File) bool {
	return f.GetSpec().GetKind() == clusterpb.FileKind_FILE_KIND_SECRET && f.GetSpec().GetName() == c.GetBackups().GetSpec().GetS3Secret()
}

// BackupSecret returns the current content of the secret that b names. The content is empty if a
// driver stores the secret.
func BackupSecret(s *State, b *clusterpb.BackupSpec) (content []byte, exists bool) {
	f, exists := s.FileByName(clusterpb.FileKind_FILE_KIND_SECRET, b.GetS3Secret())
	content, _ = s.FileContent(f.GetId(), file.Present(f).GetNumber())
	return content, exists
}

// putBackupSpec does not change the cluster's version, which tracks only the cluster spec.
func (tx *tx) putBackupSpec(put *raftpb.PutBackupSpec) error {
	old, next, key := tx.cluster.one(), put.GetSpec(), put.GetBackupKey()
	if old == nil {
		return noCluster()
	}
	if name := next.GetS3Secret(); name != "" {
		if _, ok := tx.FileByName(clusterpb.FileKind_FILE_KIND_SECRET, name); !ok {
			return reject(notFound, "there is no secret %q", name)
		}
	}
	c := shallow(old)
	c.Backups, c.BackupRetention = nil, cmp.Or(put.GetRetention(), old.GetBackupRetention())
	c.LastBackupRecipients = put.GetLastRecipients()
	if next != nil {
		c.Backups = &clusterpb.BackupSchedule{Version: tx.index, Spec: next}
	}
	if s := old.GetBackups().GetSurvey(); s != nil && next != nil && BackupLocation(c) == BackupLocation(old) {
		c.Backups.Survey = &clusterpb.BackupSurvey{OtherFile: s.GetOtherFile(), AcknowledgedFile: s.GetAcknowledgedFile()}
	}
	set(tx, &tx.cluster, c)
	if next != nil {
		tx.resetBackupSets()
	}
	if len(key) > 0 {
		tx.replaceBackupKey(key)
	}
	return nil
}

func (tx *tx) recordBackup(r *raftpb.RecordBackup) {
	old := tx.cluster.one()
	if old.GetBackups() == nil || old.GetBackups().GetVersion() != r.GetVersion() {
		return
	}
	c, b := shallow(old), shallow(old.GetBackups())
	switch {
	case r.GetSurvey() != nil:
		b.Survey = r.GetSurvey()
	case r.GetAttempt().GetErr() == "":
		b.LastSuccess, b.Failures = r.GetAttempt(), 0
	default:
		b.LastFailure, b.Failures = r.GetAttempt(), b.GetFailures()+1
	}
	c.Backups = b
	set(tx, &tx.cluster, c)
}

// shiftBackupTimes shifts the attempt times, from which the next attempt is scheduled, and the wait of a retention.
func shiftBackupTimes(old *clusterpb.Cluster, by time.Duration) *clusterpb.Cluster {
	c := shallow(old)
	c.BackupRetention = shiftRetention(old.GetBackupRetention(), by)
	if old.GetBackups() == nil {
		return c
	}
	b := shallow(old.GetBackups())
	for _, attempt := range []**clusterpb.BackupAttempt{&b.LastSuccess, &b.LastFailure} {
		if *attempt != nil {
			*attempt = shallow(*attempt)
			shiftBack(by, &(*attempt).At)
		}
	}
	c.Backups = b
	return c
}
