package worker

import (
	"fmt"

	"github.com/containerd/errdefs"

	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/worker/internal/testrun"
	"github.com/muster/muster/worker/volumes"
)

// TestBackup implements the method of RepositoryService with that name, for the backups and volumes of a node.
func (w *Worker) TestBackup(backups volumes.BackupServer, r *nodepb.TestBackupRequest, stream nodepb.RepositoryService_TestBackupServer) error {
	if !w.assigned.Load() { // the sweeper could take an assigned task for a leftover
		return fmt.Errorf("it has not received its tasks yet: %w", errdefs.ErrUnavailable)
	}
	test := testrun.Test{
		Request: r, Send: stream.Send, Restore: backups.RestoreScratch,
		Executor: w.cfg.Executor, Mesh: w.mesh, Logs: w.cfg.Logs, NodeIP: w.dataAddr, Log: w.cfg.Log,
	}
	taskID := r.GetAssignment().GetTask().GetId()
	w.sweeper.spared.Store(taskID, true)
	removed, err := test.Run(stream.Context())
	w.sweeper.spared.Delete(taskID)
	if !removed {
		w.sweeper.due.Notify()
	}
	return err
}
