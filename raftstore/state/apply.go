package state

import (
	"fmt"

	eventspb "github.com/muster/muster/proto/events/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

// Outcome is the result of a command.
type Outcome struct {
	// ObjectID is the ID of the first service, node, network, secret, config, volume or user that the command changed.
	// It is empty if there is no such object. A ChangeStack returns the stack's revision number instead, or the log
	// index if the change comes from the Kubernetes API.
	ObjectID string
	// Err is the reason why the command was rejected: an errdefs kind with a user-readable message.
	// None of a rejected command's changes are applied.
	Err error
	// Touched names the objects that changed.
	Touched []Ref
}

// Apply applies one command to s atomically and returns the resulting state. The messages in cmd
// become part of the state, so the caller must not modify them afterwards.
//
// Apply is pure. It panics on an unknown kind of change, because a replica that skipped the change would diverge.
func (s *State) Apply(index uint64, cmd *raftpb.Command) (*State, Outcome) {
	now := cmd.GetProposedAt().AsTime()
	if done, ok := s.Applied(cmd.GetRequestId()); ok {
		// Return the original result. Only the time advances.
		tx := begin(s, index, now)
		return tx.commit(), Outcome{ObjectID: done.GetObjectId(), Err: AppliedError(done, cmd.GetRequestOf()), Touched: tx.touched}
	}

	tx := begin(s, index, now)
	err := tx.applyAll(cmd.GetChanges())
	if err == nil && cmd.GetRequestId() != "" && !tx.changed {
		// Controllers retry on their own if a change had no effect, but a user must get an error.
		err = reject(conflict, "another change came first, and left nothing of this one to be made")
	}
	if err != nil {
		tx = begin(s, index, now) // discard the earlier changes
	}
	out := Outcome{ObjectID: tx.resultID, Err: err, Touched: tx.touched}
	if cmd.GetRequestId() != "" {
		tx.recordRequest(Request{cmd.GetRequestId(), cmd.GetRequestOf()}, out)
	}
	return tx.commit(), out
}

// Note returns a change that records an event without modifying the state. The event either has no
// corresponding object change, or explains another change in the same command.
func Note(n *eventspb.Note) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_Note{Note: n}}
}

func (tx *tx) applyAll(changes []*raftpb.Change) error {
	for _, c := range changes {
		if err := tx.checkRehearsal(c); err != nil {
			return err
		}
		if err := tx.apply(c); err != nil {
			return err
		}
		if err := tx.updateHosts(); err != nil {
			return err
		}
	}
	return nil
}

// apply dispatches a change: one case per change, one file per object type.
func (tx *tx) apply(c *raftpb.Change) error { //nolint:funlen // one case per kind of change
	switch k := c.GetKind().(type) {
	case *raftpb.Change_SetClock:
		return nil // already done by begin
	case *raftpb.Change_Note:
		tx.changed = true // no object changes, but the command has an effect
		return nil
	case *raftpb.Change_CreateCluster:
		return tx.createCluster(k.CreateCluster)
	case *raftpb.Change_RaiseFormat:
		return tx.raiseFormat(k.RaiseFormat)
	case *raftpb.Change_PutClusterSpec:
		return tx.putClusterSpec(k.PutClusterSpec)
	case *raftpb.Change_RotateJoinSecret:
		return tx.rotateJoinSecret(k.RotateJoinSecret)
	case *raftpb.Change_CreateJoinToken:
		return tx.createJoinToken(k.CreateJoinToken.GetToken())
	case *raftpb.Change_UseJoinToken:
		return tx.useJoinToken(k.UseJoinToken)
	case *raftpb.Change_DeleteJoinToken:
		tx.deleteJoinToken(k.DeleteJoinToken.GetId())
		return nil
	case *raftpb.Change_PutTokenKeys:
		return tx.putTokenKeys(k.PutTokenKeys)
	case *raftpb.Change_RotateGossipKeys:
		return tx.rotateGossipKeys(k.RotateGossipKeys)
	case *raftpb.Change_StartRootRotation:
		return tx.startRootRotation(k.StartRootRotation)
	case *raftpb.Change_FinishRootRotation:
		return tx.finishRootRotation(k.FinishRootRotation)
	case *raftpb.Change_CreateNetwork:
		return tx.createNetwork(k.CreateNetwork)
	case *raftpb.Change_DeleteNetwork:
		return tx.deleteNetwork(k.DeleteNetwork)
	case *raftpb.Change_PutFile:
		return tx.putFile(k.PutFile)
	case *raftpb.Change_DeleteFile:
		return tx.deleteFile(k.DeleteFile)
	case *raftpb.Change_PutUser:
		return tx.putUser(k.PutUser.GetUser())
	case *raftpb.Change_DeleteUser:
		return tx.deleteUser(k.DeleteUser.GetName())
	case *raftpb.Change_PutBackupSpec:
		return tx.putBackupSpec(k.PutBackupSpec)
	case *raftpb.Change_RecordBackup:
		tx.recordBackup(k.RecordBackup)
		return nil
	case *raftpb.Change_CreateBackupKey:
		return tx.createBackupKey(k.CreateBackupKey.GetKey())
	case *raftpb.Change_PutBackupSet:
		return tx.putBackupSet(k.PutBackupSet.GetSet())
	case *raftpb.Change_CreateReceiver:
		return tx.createReceiver(k.CreateReceiver)
	case *raftpb.Change_DeleteReceiver:
		return tx.deleteReceiver(k.DeleteReceiver.GetName())
	case *raftpb.Change_QueueNotifications:
		tx.queueNotifications(k.QueueNotifications)
		return nil
	case *raftpb.Change_RecordDelivery:
		tx.recordDelivery(k.RecordDelivery)
		return nil
	case *raftpb.Change_PutSilence:
		return tx.putSilence(k.PutSilence.GetSilence())
	case *raftpb.Change_DeleteSilence:
		tx.deleteSilence(k.DeleteSilence)
		return nil
	case *raftpb.Change_CreateVolume:
		return tx.createVolume(k.CreateVolume)
	case *raftpb.Change_UpdateVolume:
		return tx.updateVolume(k.UpdateVolume)
	case *raftpb.Change_PutVolumeRestriction:
		return tx.putVolumeRestriction(k.PutVolumeRestriction)
	case *raftpb.Change_RemoveVolumeCopy:
		return tx.removeVolumeCopy(k.RemoveVolumeCopy)
	case *raftpb.Change_StartVolumeMove:
		return tx.startVolumeMove(k.StartVolumeMove)
	case *raftpb.Change_AdvanceVolumeMove:
		return tx.advanceVolumeMove(k.AdvanceVolumeMove)
	case *raftpb.Change_ChooseVolumeCopy:
		return tx.chooseVolumeCopy(k.ChooseVolumeCopy)
	case *raftpb.Change_SetVolumeStatus:
		return tx.setVolumeStatus(k.SetVolumeStatus)
	case *raftpb.Change_RemoveVolume:
		return tx.removeVolume(k.RemoveVolume)
	case *raftpb.Change_PutVolumeRestores:
		return tx.putVolumeRestores(k.PutVolumeRestores)
	case *raftpb.Change_SetDataRestore:
		return tx.setDataRestore(k.SetDataRestore.GetRestore())
	case *raftpb.Change_CancelVolumeOrders:
		tx.cancelVolumeOrders()
		return nil
	case *raftpb.Change_SetPublishedHost:
		return tx.setPublishedHost(k.SetPublishedHost)
	case *raftpb.Change_SetRecovery:
		return tx.setRecovery(k.SetRecovery.GetRecovery())
	case *raftpb.Change_PutNode:
		return tx.putNode(k.PutNode)
	case *raftpb.Change_ObserveNode:
		return tx.observeNode(k.ObserveNode)
	case *raftpb.Change_DeleteNode:
		return tx.deleteNode(k.DeleteNode)
	case *raftpb.Change_PutService:
		return tx.putService(k.PutService)
	case *raftpb.Change_DeleteService:
		return tx.deleteService(k.DeleteService)
	case *raftpb.Change_SetUpdateStatus:
		return tx.setUpdateStatus(k.SetUpdateStatus)
	case *raftpb.Change_SetRebalanceStatus:
		return tx.setRebalanceStatus(k.SetRebalanceStatus)
	case *raftpb.Change_SetImageChecks:
		return tx.setImageChecks(k.SetImageChecks)
	case *raftpb.Change_PauseService:
		return tx.pauseService(k.PauseService)
	case *raftpb.Change_AutoscaleService:
		return tx.autoscaleService(k.AutoscaleService)
	case *raftpb.Change_ClearPrerequisites:
		tx.clearPrerequisites(k.ClearPrerequisites)
		return nil
	case *raftpb.Change_SetJobStatus:
		return tx.setJobStatus(k.SetJobStatus)
	case *raftpb.Change_ChangeStack:
		return tx.changeStack(k.ChangeStack)
	case *raftpb.Change_WriteVolatile:
		return tx.writeVolatile(k.WriteVolatile)
	case *raftpb.Change_SweepStack:
		tx.sweepStack(k.SweepStack.GetName())
		return nil
	case *raftpb.Change_CreateRouteKeys:
		tx.createRouteKeys(k.CreateRouteKeys.GetKeys())
		return nil
	case *raftpb.Change_SetCertificate:
		tx.setCertificate(k.SetCertificate)
		return nil
	case *raftpb.Change_CreateTask:
		return tx.createTask(k.CreateTask)
	case *raftpb.Change_AssignTask:
		return tx.assignTask(k.AssignTask)
	case *raftpb.Change_ConnectTask:
		return tx.connectTask(k.ConnectTask)
	case *raftpb.Change_DisconnectTask:
		return tx.disconnectTask(k.DisconnectTask)
	case *raftpb.Change_PutEndpoint:
		return tx.putEndpoint(k.PutEndpoint)
	case *raftpb.Change_DeleteEndpoint:
		tx.deleteEndpoint(k.DeleteEndpoint)
		return nil
	case *raftpb.Change_SetDesired:
		return tx.setDesired(k.SetDesired)
	case *raftpb.Change_ObserveTask:
		return tx.observeTask(k.ObserveTask)
	case *raftpb.Change_DeleteTask:
		return tx.deleteTask(k.DeleteTask)
	default:
		// A newer leader wrote this. Stop rather than diverge; see DESIGN.md.
		panic(fmt.Sprintf("raft entry %d: unknown change %T", tx.index, k))
	}
}
