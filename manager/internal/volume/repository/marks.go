package repository

import (
	"context"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/volume/doubt"
	"github.com/muster/muster/internal/volume/mark"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// Marks returns the facts about backups that a state records, by volume name. A verdict covers the whole capture. Its
// topic identifies the test and the tested volume, because each volume of a group can have its own test.
func Marks(st *state.State) map[string][]*nodepb.BackupMark {
	marks := make(map[string][]*nodepb.BackupMark)
	add := func(name string, kind nodepb.BackupMark_Kind, subject, topic string, at *timestamppb.Timestamp) {
		if subject != "" && at != nil {
			marks[name] = append(marks[name], &nodepb.BackupMark{Kind: kind, Subject: subject, Topic: topic, At: at})
		}
	}
	for set := range state.BackupSets(st) {
		topic := func(t *clusterpb.BackupTest) string { return mark.TestTopic(Digest(set.GetName()), t.GetSettings()) }
		for _, series := range set.GetSeries() {
			passed, failed := series.GetTest().GetPassed(), series.GetTest().GetFailed()
			for name, id := range passed.GetBackupIds() {
				add(name, mark.Passed, id, topic(passed), passed.GetAt())
			}
			for name, id := range failed.GetBackupIds() {
				add(name, mark.Failed, id, topic(failed), failed.GetAt())
				add(name, mark.Held, doubt.LastPassed(name, series.GetTest()), topic(passed), passed.GetAt())
			}
			add(set.GetName(), mark.Accepted, series.GetId(), "size", series.GetAcceptedAt())
		}
		v, _ := st.Volume(set.GetName())
		if series := restoredSeries(st, set, v.GetRestore()); series != nil {
			add(set.GetName(), mark.Restored, series.GetId(), "origin", series.GetCreatedAt())
		}
		for _, c := range v.GetCopies() {
			if c.GetFenced() && !c.GetRedundant() {
				last := state.BackupSeriesOf(set, c).GetStatus().GetLastSuccess()
				add(set.GetName(), mark.Superseded, last.GetName(), "copy", last.GetAt())
			}
		}
	}
	return marks
}

// restoredSeries returns the series of the copy that a volume's last restore has created, or nil.
func restoredSeries(st *state.State, set *clusterpb.BackupSet, r *clusterpb.VolumeRestore) *clusterpb.BackupSeries {
	if r.GetPhase() != volume.RestoreDone {
		return nil
	}
	for _, c := range state.VolumeCopies(st, set.GetName()) {
		if c.GetNodeId() == r.GetNodeId() {
			return state.BackupSeriesOf(set, c)
		}
	}
	return nil
}

// StoreMarks makes a node copy the [Marks] of a volume to its repository.
func (c *Client) StoreMarks(ctx context.Context, st *state.State, nodeID, name string) error {
	marks := Marks(st)[name]
	repo, err := Of(st, st.Cluster().GetBackups().GetSpec(), name)
	if err != nil || len(marks) == 0 {
		return err
	}
	n, _ := st.Node(nodeID)
	return c.Call(n, func(node nodepb.RepositoryServiceClient) error {
		_, err := node.MarkRepository(ctx, &nodepb.MarkRepositoryRequest{Repository: repo, Marks: marks})
		return err
	})
}
