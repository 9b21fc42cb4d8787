package application

import (
	"maps"
	"slices"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/stack"
)

// MismatchAt is [Application.Mismatch] for a snapshot or a standby, which has no record. It uses the services' histories.
// kind names the copy, and snapshot is its name, if any.
func (a Application) MismatchAt(kind, snapshot string, captured time.Time) string {
	then, unknown := a, a
	then.services, unknown.services = nil, nil
	for _, svc := range a.services {
		switch r := recordAt(svc, snapshot, captured); {
		case r != nil:
			then.services = append(then.services, &clusterpb.Service{Spec: r.GetSpec(), Images: r.GetImages(), Files: r.GetFiles()})
		case svc.GetCreatedAt().AsTime().Before(captured):
			unknown.services = append(unknown.services, svc)
		}
	}
	record := then.Record()
	maps.Copy(record, then.replacedFiles())
	found := append(a.differences(record), unknown.changesAfter(captured)...)
	if len(found) == 0 {
		found = a.creationsAfter(captured)
	}
	return describe(kind, found)
}

// replacedFiles returns the entries of the secrets and configs whose content is no longer stored.
func (a Application) replacedFiles() map[string]string {
	entries := make(map[string]string)
	for _, svc := range a.services {
		for _, f := range svc.GetFiles() {
			if _, stored := a.st.FileContent(f.GetFileId(), f.GetRevision()); !stored && f.GetDriver() == "" {
				entries[fileKey(stack.Of(svc.GetSpec()), f)] = "unknown"
			}
		}
	}
	return entries
}

// recordAt returns the spec that a service had at a time, or nil if its history starts later. A snapshot from before a
// change is found by its name, because the clocks of its node and of the leader may differ.
func recordAt(svc *clusterpb.Service, snapshot string, at time.Time) (found *clusterpb.SpecRecord) {
	for _, r := range append(slices.Clone(svc.GetHistory()), rollout.Present(svc)) {
		if snapshot != "" && r.GetSnapshot() == snapshot {
			return r
		}
		if !r.GetCreatedAt().AsTime().After(at) {
			found = r
		}
	}
	return found
}
