package manager

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/volume/restic"
	"github.com/muster/muster/manager/internal/volume/restore"
	"github.com/muster/muster/manager/internal/volume/status"
	"github.com/muster/muster/manager/recovery"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// AddBackupAges adds the times of the volumes' backups to a restore's preview. It reads the repositories, because they have
// backups that are newer than the state.
func AddBackupAges(ctx context.Context, p *recovery.Plan, st *state.State, repositories restic.Engine, now time.Time) {
	if repositories == nil || len(p.Preview.GetRestores()) == 0 {
		return
	}
	recovered, _ := st.Apply(p.Epoch, &raftpb.Command{ProposedAt: timestamppb.New(now), Changes: p.Changes})
	ages, doubts := restore.Ages(ctx, recovered, restic.WithFormer(repositories).List, now)
	p.Preview.BackupAges = ages[:min(len(ages), len(p.Preview.GetRestores()))] // that list has a size limit
	p.Preview.BackupDoubts = doubts
}

func (m *Manager) backupStatus() *status.Server {
	return &status.Server{Store: m.cfg.Store, Findings: m.findings, StateBackups: m.backups.List, Survey: m.restores.Survey, Node: m.cfg.Node}
}
