package admit

import (
	"fmt"
	"slices"
	"strings"

	"github.com/muster/muster/internal/task/undo"
	"github.com/muster/muster/manager/internal/release"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// perRestored makes a check of a function for each service that a user rolls back. The function gets the restored record.
func perRestored(warn func(Result, Service, *clusterpb.SpecRecord) []string) check {
	return perService(func(r Result, s Service) []string {
		if to := r.Restored[s.New.GetId()]; to != nil {
			return warn(r, s, to)
		}
		return nil
	})
}

// jobWarnings names the jobs whose changes to data a rollback does not undo.
func jobWarnings(r Result, s Service, to *clusterpb.SpecRecord) []string {
	return undo.ServiceWarnings(s.Old, to, slices.Collect(r.Before.Services()))
}

// dataWarnings names the commands that restore the data of the restored version.
func dataWarnings(r Result, s Service, to *clusterpb.SpecRecord) []string {
	return release.ServiceRollbackWarnings(r.Before, s.Old, to)
}

// removedFileWarnings reports the removed secrets and configs that a rollback returns to.
func removedFileWarnings(r Result, _ Service, to *clusterpb.SpecRecord) (warnings []string) {
	for _, f := range to.GetFiles() {
		if state.FileRecord(r.Before, f.GetFileId()).GetRemoved() {
			warnings = append(warnings, file.Name(f)+" was removed: the service gets its former content until an update replaces it")
		}
	}
	return warnings
}

// groupWarnings names the services of an image group that follow the rollback of one member, and those that do not.
func groupWarnings(r Result, s Service, _ *clusterpb.SpecRecord) (warnings []string) {
	put := r.Change.GetPutService()
	if put == nil || s.Old.GetImageGroup().GetName() == "" {
		return nil
	}
	undoDeploy := "muster stack rollback " + stack.Of(s.Old.GetSpec())
	if put.GetImageGroup() == "" { // the user may not roll all of them back
		return []string{fmt.Sprintf("other services with the same image keep their version of that deploy; %q undoes the whole deploy", undoDeploy)}
	}
	var following, staying, unmigrated []string
	for _, other := range release.StillOnRelease(r.After, s.New) {
		switch name := other.GetSpec().GetName(); {
		case release.KeepsRelease(r.After, other):
			staying = append(staying, name)
		case release.WouldBeUnmigrated(other, s.New):
			unmigrated = append(unmigrated, name)
		default:
			following = append(following, name)
		}
	}
	if len(unmigrated) > 0 {
		warnings = append(warnings, fmt.Sprintf("these services have the same image, but are not rolled back, because the job never completed that version: %s; %q undoes the whole deploy",
			strings.Join(unmigrated, ", "), undoDeploy))
	}
	if len(following) > 0 {
		warnings = append(warnings, "these services have the same image and changed in the same deploy, so they are rolled back too: "+strings.Join(following, ", "))
	}
	if len(staying) > 0 {
		warnings = append(warnings, fmt.Sprintf("these services have the same image, but keep their version because they have a volume: %s; %q undoes the whole deploy",
			strings.Join(staying, ", "), undoDeploy))
	}
	return warnings
}
