package authz

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/kube/kuberbac"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/manager/internal/claims"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
	"github.com/muster/muster/proto/stack"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// backupTests authorizes the backup tests that a change sets on an object. It compares the stored labels, so it also covers
// rollbacks, restores, and the labels that a new record takes from a node's copy.
func (d diff) backupTests(ref state.Ref) error {
	old := testCarriers(d.before.st, ref)
	return checkEach(testCarriers(d.after.st, ref), func(v *clusterpb.VolumeSpec) error {
		kept := slices.ContainsFunc(old, func(was *clusterpb.VolumeSpec) bool {
			return was.GetName() == v.GetName() && policy.SameTest(was.GetLabels(), v.GetLabels())
		})
		if kept || !policy.Tested(v.GetLabels()) && v.GetLabels()[policy.TestServiceLabel] == "" {
			return nil
		}
		// A pod runs with a role that covers its bindings, and that role may exceed them.
		if a, isPod := kuberbac.AccountOf(d.before.user); isPod {
			exec := &kubepb.Action{Verb: "create", Resource: "pods/exec", Namespace: cmp.Or(stack.Of(v), a.Namespace)}
			if err := d.before.checkAction(exec); err != nil {
				return fmt.Errorf("setting a backup test needs the right to create pods/exec: %w", err)
			}
		}
		return d.after.backupTest(v.GetName())
	})
}

// testCarriers returns the parts of an object whose labels can set a backup test. Their names may be patterns.
func testCarriers(st *state.State, ref state.Ref) []*clusterpb.VolumeSpec {
	switch ref.Kind {
	case state.KindVolume:
		v, _ := st.Volume(ref.ID)
		return []*clusterpb.VolumeSpec{v.GetSpec(), v.GetSuccessor().GetSpec()}
	case state.KindService:
		svc, _ := st.Service(ref.ID)
		return claims.Volumes(svc.GetSpec().GetName(), svc.GetSpec().GetTask())
	default:
		return nil
	}
}

// backupTest checks that the user may execute commands in each service that the test of a volume could start. The test's
// command gets the service's secrets and the data of its other volumes.
func (s *Scope) backupTest(pattern string) error {
	err := checkEach(mounters(s.st, pattern), func(m mounter) error {
		o := serviceObject(m.service)
		return cmp.Or(s.check(access.ExecService, o), s.checkCode(o, m.task, m.task, claims.Files(s.st, m.service)...))
	})
	if err != nil { // its text could name another team's objects
		return fmt.Errorf("the backup test of volume %s needs the permission to execute commands in every service that mounts it: %w",
			text.Quote(pattern), errdefs.ErrPermissionDenied)
	}
	return nil
}

// canReadTestOutput reports whether the user may read the service that a test has started, like the output of that
// service's health check.
func (f filter) canReadTestOutput(t *clusterpb.BackupTest) bool {
	svc, _ := f.st.ServiceByName(t.GetService())
	return svc != nil && f.canRead(serviceObject(svc))
}

// backupTestStatus returns a status without the details that belong to other teams.
func (f filter) backupTestStatus(status *clusterpb.BackupTestStatus) *clusterpb.BackupTestStatus {
	if !f.scoped() {
		return status
	}
	status = proto.CloneOf(status)
	tests := []*clusterpb.BackupTest{status.GetPassed(), status.GetFailed(), status.GetBlocked(), status.GetRunning()}
	tests = append(tests, status.GetOtherFailures()...)
	if status != nil {
		keep(&status.DismissedVolumes, func(name string) bool { return f.volume(access.ReadVolume, name) == nil })
	}
	for _, t := range slices.DeleteFunc(tests, func(t *clusterpb.BackupTest) bool { return t == nil }) {
		maps.DeleteFunc(t.GetBackupIds(), func(name, _ string) bool { return f.volume(access.ReadVolume, name) != nil })
		if t.GetService() == "" || f.canReadTestOutput(t) {
			continue
		}
		if t.Service, t.Output = "", ""; t.GetErr() != "" { // the reason may quote a health check
			t.Err = withheld
		}
	}
	return status
}

// canReadQuotedTest reports whether the user may read the test that a volume's finding quotes, if there is one.
func (f filter) canReadQuotedTest(cause whypb.Cause, name string) bool {
	set, _ := state.BackupSet(f.st, name)
	return !slices.ContainsFunc(set.GetSeries(), func(series *clusterpb.BackupSeries) bool {
		quoted := map[whypb.Cause]*clusterpb.BackupTest{
			whypb.Cause_CAUSE_BACKUP_TEST_FAILED: series.GetTest().GetFailed(), whypb.Cause_CAUSE_BACKUP_TEST_BLOCKED: series.GetTest().GetBlocked(),
		}[cause]
		return quoted.GetService() != "" && !f.canReadTestOutput(quoted)
	})
}
