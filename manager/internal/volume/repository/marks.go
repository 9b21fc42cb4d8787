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
		addVerdict := func(kind nodepb.BackupMark_Kind, t *clusterpb.BackupTest) {
			for name, id := range t.GetBackupIds() {
				add(name, kind, id, topic(t), t.GetAt())
			}
		}
		for _, series := range set.GetSeries() {
			passed, failed := series.GetTest().GetPassed(), series.GetTest().GetFailed()
			addVerdict(mark.Passed, passed)
			for name := range failed.GetBackupIds() {
				add(name, mark.Held, doubt.LastPassed(name, series.GetTest()), topic(passed), passed.GetAt())
			}
			for _, t := range append([]*clusterpb.BackupTest{failed}, series.GetTest().GetOtherFailures()...) {
				addVerdict(mark.Failed, t)
			}
			for name, id := range dismissedSeries(st, set, series) {
				add(name, mark.Dismissed, id, mark.DismissalTopic(Digest(set.GetName())), series.GetTest().GetDismissedAt())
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

// dismissedSeries returns the IDs of the series that the dismissal of a series' failed tests covers, by volume name.
func dismissedSeries(st *state.State, set *clusterpb.BackupSet, tested *clusterpb.BackupSeries) map[string]string {
	ids := make(map[string]string)
	for _, name := range tested.GetTest().GetDismissedVolumes() {
		member, _ := state.BackupSet(st, name)
		for _, series := range member.GetSeries() {
			existed := !series.GetCreatedAt().AsTime().After(tested.GetTest().GetDismissedAt().AsTime())
			if series == tested || name != set.GetName() && series.GetNodeId() == tested.GetNodeId() && existed {
				ids[name] = series.GetId()
			}
		}
	}
	return ids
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
