package findings

import (
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/volume/choice"
	"github.com/muster/muster/internal/volume/held"
	"github.com/muster/muster/manager/why/judge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// failoverNotice is how long an automatic failover is listed, unless a user removes or chooses the old copy.
const failoverNotice = 24 * time.Hour

// failedOverFindings reports each recent automatic failover once for its group of volumes.
func failedOverFindings(st *state.State, now time.Time) (found []*clusterpb.Finding) {
	moves, names := make(map[string]*clusterpb.VolumeMove), make(map[string][]string)
	for v := range st.Volumes() {
		for _, m := range choice.Failovers(v) {
			if now.Sub(m.GetFencedAt().AsTime()) < failoverNotice {
				moves[m.GetId()], names[m.GetId()] = m, append(names[m.GetId()], v.GetId())
			}
		}
	}
	for id, m := range moves {
		found = append(found, failedOver(st, m, names[id]))
	}
	return found
}

func failedOver(st *state.State, m *clusterpb.VolumeMove, names []string) *clusterpb.Finding {
	at := func(t *timestamppb.Timestamp) string { return t.AsTime().Format(time.RFC3339) }
	source := state.NodeName(st, m.GetSource())
	loss := fmt.Sprintf("gave up the writes between %s and %s", at(m.GetCapturedAt()), at(m.GetFencedAt()))
	if m.GetSynced() {
		loss = "lost no acknowledged write"
	}
	subject := &clusterpb.FindingSubject{Kind: clusterpb.FindingSubject_KIND_VOLUME, Id: names[0], Name: names[0]}
	oldCopy, remedy := "keeps the old copy", oldCopyRemedy(m, source, names)
	if _, member := st.Node(m.GetSource()); !member {
		oldCopy = "was removed with the old copy"
		remedy = "That needs no command, and this finding ends a day after the failover. To get the old copy, let its host join the cluster again."
	}
	f := judge.NewFinding(subject, whypb.Cause_CAUSE_FAILED_OVER, fmt.Sprintf(
		"volume %s failed over from node %s to node %s, and %s; node %[2]s counted as lost from %[5]s, and %[6]s",
		strings.Join(names, ", "), source, state.NodeName(st, m.GetTarget()), loss, at(m.GetLostAt()), oldCopy))
	f.Key, f.StartedAt, f.Remedy = m.GetId(), m.GetFencedAt(), remedy
	return f
}

// oldCopyRemedy saves every volume of the group before it deletes any.
func oldCopyRemedy(m *clusterpb.VolumeMove, node string, names []string) string {
	from, remove := "--node "+node, fmt.Sprintf("muster volume rm --node %s %s", node, strings.Join(names, " "))
	if m.GetSynced() {
		return fmt.Sprintf("When node %s is back, delete the old copy: %s", node, remove)
	}
	if m.GetRetiredBy() != "" {
		snapshot := held.SupersededName(m.GetRetiredBy())
		from += " --from-snapshot " + snapshot
		remove = fmt.Sprintf("muster volume snapshot rm --force --node %s %s %s", node, names[0], snapshot)
	}
	var saves []string
	for _, name := range names { // the ID keeps the archives of two failovers apart
		saves = append(saves, fmt.Sprintf("muster volume backup %s %s > %[2]s-%.8[3]s.tar", from, name, m.GetId()))
	}
	return fmt.Sprintf("While node %s is up, save the old copy: %s; Then delete it: %s", node, strings.Join(saves, " && "), remove)
}
