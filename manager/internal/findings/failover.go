package findings

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/manager/internal/volume/failover"
	"github.com/muster/muster/manager/internal/volume/standby"
	"github.com/muster/muster/manager/why/judge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/volume"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// failoverNotice is how long an automatic failover is listed, unless a user removes or chooses the old copy.
const failoverNotice = 24 * time.Hour

// failoverFindings reports the automatic failovers that could not happen, did not happen, or have given up writes.
func failoverFindings(st *state.State, now time.Time) (found []*clusterpb.Finding) {
	add := func(cause whypb.Cause, names []string, node, text string) *clusterpb.Finding {
		subject := &clusterpb.FindingSubject{Kind: clusterpb.FindingSubject_KIND_VOLUME, Id: names[0], Name: names[0]}
		f := judge.NewFinding(subject, cause, "volume "+strings.Join(names, ", ")+" "+text)
		f.Remedy = strings.NewReplacer("VOLUMES", strings.Join(names, " "), "VOLUME", names[0], "NODE", node).Replace(f.GetRemedy())
		found = append(found, f)
		return f
	}
	check := failover.At(st, now)
	for _, a := range standby.Assessments(check) {
		if cause, remedy := a.Lapse(check, a.Names[0]); cause != "" {
			add(whypb.Cause_CAUSE_VOLUME_LEASE_EXPIRED, a.Names, "", "is fenced: "+cause).Remedy = remedy
		}
		switch node := lifecycle.NodeName(a.Source); {
		case a.Obstacle == "":
		case a.DueAt.IsZero() || now.Before(a.DueAt):
			add(whypb.Cause_CAUSE_FAILOVER_NOT_READY, a.Names, node, "cannot fail over automatically: "+a.Obstacle)
		default:
			add(whypb.Cause_CAUSE_FAILOVER_BLOCKED, a.Names, node, fmt.Sprintf("has not failed over although node %s is down: %s", node, a.Obstacle))
		}
	}
	moves := make(map[string][]string)
	for v := range st.Volumes() {
		m := v.GetMove()
		kept := func(c *clusterpb.VolumeCopy) bool { return c.GetNodeId() == m.GetSource() && !c.GetRemoved() }
		if m.GetAutomatic() && m.GetPhase() == volume.Done && now.Sub(m.GetFencedAt().AsTime()) < failoverNotice && slices.ContainsFunc(v.GetCopies(), kept) {
			moves[m.GetId()] = append(moves[m.GetId()], v.GetId())
		}
	}
	for id, names := range moves {
		v, _ := st.Volume(names[0])
		m := v.GetMove()
		at := func(t *timestamppb.Timestamp) string { return t.AsTime().Format(time.RFC3339) }
		source := state.NodeName(st, m.GetSource())
		f := add(whypb.Cause_CAUSE_FAILED_OVER, names, source, fmt.Sprintf(
			"failed over from node %s to node %s, and gave up the writes between %s and %s; node %[1]s sent its last heartbeat at %[5]s, and keeps the old copy",
			source, state.NodeName(st, m.GetTarget()), at(m.GetCapturedAt()), at(m.GetFencedAt()), at(m.GetLostAt())))
		f.Key, f.StartedAt = id, m.GetFencedAt()
	}
	return found
}
