package rollouts

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/worker/executor/executortest"
)

func TestJobThatHasWaitedGetsACurrentSnapshot(t *testing.T) {
	file := func(a application) string {
		return strings.Replace(a.String(), "command: migrate,", "command: migrate, x-muster: {snapshot_before: [data]},", 1)
	}
	for name, fix := range map[string]application{"same job": {code: 2}, "another job": {code: 3}} {
		t.Run(name, func(t *testing.T) {
			withApplication(t, 1, application{}, func(s appScene) {
				s.push(2, completes, works, works)
				s.push(3, completes, works, works)
				s.Script(s.Registry.Push("db:2", "broken"), cannotStart)
				s.Run(file(application{code: 2, database: 2}), deployShop, command.ExitRolledBack, "")
				time.Sleep(time.Hour)
				hour := time.Now().UTC().Format("20060102-15")
				s.Run(file(fix), deployShop, 0, "")
				if restore := s.RestoreIn("stack rollback -q shop"); !strings.Contains(restore, hour) {
					t.Errorf("got %q, want a snapshot from the hour %s", restore, hour)
				}
			})
		})
	}
}

func TestRetriedJobGetsACurrentSnapshotOnlyIfItNeverStarted(t *testing.T) {
	file := strings.Replace(application{code: 2}.String(), "command: migrate,", "command: migrate, x-muster: {snapshot_before: [data]},", 1)
	for name, c := range map[string]struct {
		first     executortest.Behaviour
		isRenewed bool
	}{
		"failed download":  {executortest.Behaviour{PrepareErr: errdefs.ErrUnavailable}, true},
		"failed migration": {exitsWithError, false},
	} {
		t.Run(name, func(t *testing.T) {
			withApplication(t, 1, application{}, func(s appScene) {
				s.push(2, c.first, works, works)
				s.Run(file, deployShop, command.ExitFailure, "")
				s.Run(file, deployShop, command.ExitFailure, "")
				earlier := s.Snapshots()
				time.Sleep(10 * time.Minute)
				s.push(2, completes, works, works)
				s.Run(file, deployShop, 0, "")
				advised := strings.TrimPrefix(s.RestoreIn("stack rollback -q shop"), "backup restore shop_data ")
				if slices.Contains(earlier, advised) == c.isRenewed {
					t.Errorf("got %s after the snapshots %q", advised, earlier)
				}
			})
		})
	}
}

func TestFailedMigrationAfterAFailedDownloadHoldsItsSnapshot(t *testing.T) {
	file := func(code int) string {
		return strings.Replace(application{code: code}.String(), "command: migrate,", "command: migrate, x-muster: {snapshot_before: [data]},", 1)
	}
	withApplication(t, 1, application{}, func(s appScene) {
		s.push(2, executortest.Behaviour{PrepareErr: errdefs.ErrUnavailable}, works, works)
		s.push(3, exitsWithError, works, works)
		s.push(4, completes, works, works)
		s.Run(file(2), deployShop, command.ExitFailure, "")
		s.Run(file(3), deployShop, command.ExitFailure, "")
		needed := s.Snapshots()[1]
		s.Run(file(4), deployShop, 0, "")
		s.Run("", "volume snapshot ls --format {{.Name}}={{.Held}} shop_data", 0, needed+"=true")
	})
}

// The first version of the job has no snapshot_before, so neither has the job after its rollback.
func TestAdviceAfterSeveralAttemptsNamesTheFirstAndLastSnapshots(t *testing.T) {
	file := func(code int) string {
		return strings.Replace(application{code: code, web: rollsBack}.String(), "command: migrate,", "command: migrate, x-muster: {snapshot_before: [data]},", 1)
	}
	withApplication(t, 1, application{web: rollsBack}, func(s appScene) {
		s.push(2, exitsWithError, works, works)
		s.push(3, completes, cannotStart, works)
		s.Run(file(2), deployShop, command.ExitFailure, "")
		time.Sleep(time.Minute)
		s.Run(file(3), deployShop, command.ExitRolledBack, "")
		snapshots := s.Snapshots()
		s.Run("", "findings", 0, "restore shop_data "+snapshots[0]+" (that undoes several updates; to undo only the last one, use "+snapshots[1]+" instead)")
	})
}

func TestChangesOfSettingsKeepTheSnapshotFromBeforeTheImage(t *testing.T) {
	withApplication(t, 1, application{}, func(s appScene) {
		s.push(2, completes, works, works)
		var first string
		for setting := range 6 {
			keys := fmt.Sprintf("command: migrate, environment: {A: %d}, x-muster: {snapshot_before: [data]},", setting)
			s.Run(strings.Replace(application{code: 2}.String(), "command: migrate,", keys, 1), deployShop, 0, "")
			first = cmp.Or(first, s.Snapshots()[0])
		}
		time.Sleep(time.Minute)
		if kept := s.Snapshots(); len(kept) != 4 || kept[0] != first {
			t.Errorf("got %q, want %s and the last three", kept, first)
		}
		s.Run("", "stack rollback -q --to 1 shop", 0, "backup restore shop_data "+first)
	})
}
