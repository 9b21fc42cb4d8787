package findings

import (
	"slices"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/volume/rehearsal"
	"github.com/muster/muster/manager/why/judge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// inRehearsal adds the finding that a cluster is a rehearsal. It replaces the findings about the protection of volumes,
// which a rehearsal does not have.
func inRehearsal(st *state.State, found []*clusterpb.Finding) []*clusterpb.Finding {
	if rehearsal.Of(st.Cluster()) == nil {
		return found
	}
	found = slices.DeleteFunc(found, func(f *clusterpb.Finding) bool {
		return f.GetSubject().GetKind() == clusterpb.FindingSubject_KIND_VOLUME && finding.CauseOf(f.GetCode()) != whypb.Cause_CAUSE_RESTORE_FAILED
	})
	text := "this cluster is a rehearsal of a recovery: it stores no backups, sends no notifications and runs no scheduled jobs"
	if rehearsal.DeniesEgress(st.Cluster()) {
		text += ", and its containers cannot reach other hosts"
	}
	f := judge.NewFinding(judge.ClusterSubject(st), whypb.Cause_CAUSE_REHEARSAL, text)
	f.StartedAt = st.Cluster().GetRecovery().GetAt()
	return append(found, f)
}
