package plan

import (
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/raftstore/state"
)

// removedFiles returns a service's next revision for each name that it last resolved to a removed secret or config. A
// deploy switches to a new object of that name. A rollback does so only if the stack declares the object, and also
// returns to the removed objects in the service's history.
func (p *planner) removedFiles(live *clusterpb.Service) (next []*clusterpb.ResolvedFile) {
	used := slices.Clone(live.GetFiles())
	if p.restored != nil {
		for _, r := range slices.Backward(live.GetHistory()) {
			used = append(used, r.GetFiles()...)
		}
	}
	for i, r := range used {
		ref := file.Reference(r)
		isLatest := file.Resolved(used[:i], ref) == nil
		if !isLatest || !state.FileRecord(p.trial, r.GetFileId()).GetRemoved() {
			continue
		}
		f, exists := p.trial.FileByName(ref.GetKind(), ref.GetName())
		if exists && (p.restored == nil || p.objects[fileKey(f.GetSpec())] != nil) {
			r = state.ResolveFile(f)
		}
		next = append(next, r)
	}
	return next
}

// switchesFiles reports whether one of the revisions belongs to another object than the service uses for that name.
func switchesFiles(live *clusterpb.Service, next []*clusterpb.ResolvedFile) bool {
	return slices.ContainsFunc(next, func(r *clusterpb.ResolvedFile) bool {
		had := file.Resolved(live.GetFiles(), file.Reference(r))
		return had != nil && had.GetFileId() != r.GetFileId()
	})
}
