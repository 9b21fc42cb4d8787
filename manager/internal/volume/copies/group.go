package copies

import (
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/volume/doubt"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// addGroupDoubt extends the doubt about another volume's last backup to this volume's part of that capture. The state
// records a drop or a failed test only with one volume, whose safe backup restores the whole group.
func (l *lister) addGroupDoubt(listed *controlpb.ListedCopy) {
	if slices.Contains(l.doubtful, listed) {
		return
	}
	for _, member := range l.suspectMembers() {
		series := member.currentSeries()
		r := member.ranking(series, true)
		if r.Doubtful == nil || !r.Doubtful.Doubt.IsDamage() {
			continue
		}
		listed.Text += ", which was captured with a backup that " + string(r.Doubtful.Doubt)
		l.doubtful = append(l.doubtful, listed)
		// The reader may have no access to other stacks.
		sameStack := stack.Of(&clusterpb.VolumeSpec{Labels: series.GetLabels()}) == stack.Of(&clusterpb.VolumeSpec{Labels: l.currentSeries().GetLabels()})
		if safest := r.Candidates[0]; sameStack && safest.ID != r.Doubtful.ID && safest.Series == series.GetId() {
			listed.Command = ""
			safe := l.addBackup(&clusterpb.BackupAttempt{Name: safest.ID, At: timestamppb.New(safest.At)}, " of its group", "")
			safe.Command = doubt.Command(member.name, safest.ID)
		}
		return
	}
}

// suspectMembers returns the other volumes of the group that have a recorded drop or a failed test.
func (l *lister) suspectMembers() (members []*lister) {
	names := []string{l.name}
	for set := range state.BackupSets(l.State) {
		isSuspect := func(s *clusterpb.BackupSeries) bool {
			hasFailed := s.GetTest().GetFailed() != nil || len(s.GetTest().GetOtherFailures()) > 0
			return s.GetNodeId() == l.candidates[0].GetNodeId() && (hasFailed || s.GetDrop() != nil)
		}
		if name := set.GetName(); name != l.name && slices.ContainsFunc(set.GetSeries(), isSuspect) {
			names = append(names, name)
			members = append(members, &lister{Checker: l.Checker, name: name, set: set, candidates: state.VolumeCopies(l.State, name)})
		}
	}
	if len(members) == 0 {
		return nil
	}
	group := backupGroups(l.State, names)[l.name]
	return slices.DeleteFunc(members, func(member *lister) bool { return !slices.Contains(group, member.name) })
}
