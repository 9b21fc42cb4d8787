package backup

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/manager/internal/job"
	backuppb "github.com/muster/muster/proto/backup/v1"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

func TestRetentionSparesReplacedCopies(t *testing.T) {
	inScene(t, func(s *scene) {
		s.report("w1", "db")
		s.pass(2*day + time.Hour)
		s.expectStored("db", "2/00 3/00")
		s.report("w1", "db")
		s.pass(2 * day)
		s.expectStored("db", "2/00 3/00 4/00 5/00")
		s.expectFindings()
	})
}

func TestFailuresBackOffAndExpireNothing(t *testing.T) {
	inScene(t, func(s *scene) {
		s.deploy("redis", "db", "wal")
		s.report("w1", "db", "wal")
		s.pass(day)
		s.locked(func() { s.broken["wal"] = true })
		s.pass(day + 2*time.Hour + 20*time.Minute)
		s.expectFindings("volume-backup-failed")
		s.expectStored("db", "1/00 2/00 3/02")
		s.locked(func() {
			if s.attempts > 2*19 {
				s.Errorf("%d attempts", s.attempts)
			}
			clear(s.broken)
		})
		s.pass(15 * time.Minute)
		s.expectFindings()
		s.expectStored("db", "2/00 3/02")
		s.expectStored("wal", "2/00 3/02")
	})
}

func TestGroupKeepsTheHistoryOfEachSchedule(t *testing.T) {
	inScene(t, func(s *scene) {
		s.deploy("redis", "db", "wal")
		s.report("w1", "db", "wal=hourly")
		s.pass(day + 5*time.Hour)
		s.expectStored("db", "1/23 2/04 2/05")
		s.expectStored("wal", "1/23 2/04 2/05")
	})
}

func TestRetentionThatEqualsTheDefaultKeepsTheGroupsHistory(t *testing.T) {
	inScene(t, func(s *scene) {
		s.propose(state.CreateVolume(&clusterpb.VolumeSpec{Name: "wal", Labels: map[string]string{"muster.backup": "hourly", "muster.backup.keep": "2"}}, nil))
		s.deploy("redis", "db", "wal")
		s.report("w1", "db", "wal=hourly")
		s.pass(day + 5*time.Hour)
		s.expectStored("db", "1/23 2/04 2/05")
		s.expectStored("wal", "1/23 2/04 2/05")
	})
}

func TestRetentionKeepsTheCapturesOfTheGroup(t *testing.T) {
	for keep, want := range map[string]string{"1": "5/00", "2": "4/00 5/00", "4": "2/00 3/00 4/00 5/00", "all": "1/00 2/00 3/00 4/00 5/00"} {
		inScene(t, func(s *scene) {
			for name, value := range map[string]string{"db": keep, "cache": "1"} {
				s.propose(state.CreateVolume(&clusterpb.VolumeSpec{Name: name, Labels: map[string]string{"muster.backup.keep": value}}, nil))
			}
			s.deploy("redis", "cache", "db", "wal")
			s.report("w1", "cache", "db", "wal")
			s.pass(4 * day)
			s.expectStored("db", want)
			s.expectStored("cache", want)
			if keep == "1" {
				want = "4/00 5/00" // the default
			}
			s.expectStored("wal", want)
		})
	}
}

func TestUnverifiedBackupsExpireNothing(t *testing.T) {
	inScene(t, func(s *scene) {
		s.report("w1", "db")
		s.locked(func() { s.damaged = true })
		s.pass(checkPeriod + 2*day + time.Hour)
		s.expectFindings("volume-backup-failed", "backup-check-failed")
		s.expectStored("db", "7/00 8/00 9/00 10/00")
		if a := state.VolumeBackupStatus(s.store.State(), "db").GetLastFailure(); a.GetFailure() != clusterpb.BackupAttempt_FAILURE_UNVERIFIED {
			s.Errorf("last failure: %v", a)
		}
		s.locked(func() { s.damaged = false })
		s.pass(checkPeriod + 2*day)
		s.expectFindings()
		s.expectStored("db", "18/00 19/00")
	})
}

func TestGuardsReadTheTextOnlyWithoutACode(t *testing.T) {
	for a, want := range map[*clusterpb.BackupAttempt]bool{
		{Err: "other words", Failure: clusterpb.BackupAttempt_FAILURE_VANISHED}:                           true,
		{Err: "node w1: the earlier backups are missing", Failure: clusterpb.BackupAttempt_FAILURE_OTHER}: false,
		{Err: "the earlier backups are missing from /mnt"}:                                                true,
		{Err: "broken"}: false,
	} {
		if failedWith(&clusterpb.BackupStatus{LastFailure: a, Failures: 1}, errVanished) != want {
			t.Errorf("%v: want %t", a, want)
		}
	}
}

func TestConcurrencyIsLimited(t *testing.T) {
	inScene(t, func(s *scene) {
		s.locked(func() { s.delay = time.Minute })
		expect := func(peak, total int) {
			s.pass(5 * time.Minute)
			s.locked(func() {
				if s.peak != peak || s.attempts != total {
					s.Errorf("%d of %d backups ran at once, want %d of %d", s.peak, s.attempts, peak, total)
				}
			})
		}
		s.report("m1", "a", "b", "c")
		expect(1, 3)
		for i := range 10 {
			s.report(fmt.Sprint("w", i), fmt.Sprint("db", i))
		}
		expect(job.MaxRunning, 13)
	})
}

func TestDownNodeCatchesUpOnce(t *testing.T) {
	inScene(t, func(s *scene) {
		s.locked(func() { s.delay = 10 * time.Minute })
		s.report("w1", "db")
		s.pass(day)
		s.setState("w1", clusterpb.NodeStatus_STATE_DOWN) // during the second backup
		s.pass(50 * time.Minute)
		s.expectFindings()
		s.pass(day + time.Hour)
		s.expectFindings("volume-backup-late")
		if got := Statuses(s.store.State(), time.Now()); len(got) != 1 || !got[0].Late {
			s.Errorf("statuses: %v", got)
		}
		s.setState("w1", clusterpb.NodeStatus_STATE_READY)
		s.pass(time.Hour)
		s.expectStored("db", "1/00 3/02")
		s.expectFindings()
	})
}

func TestIneligibleCopiesAreSkipped(t *testing.T) {
	restore := func(name string) func(*scene) {
		r := &clusterpb.VolumeRestore{Id: "r", Phase: volume.RestoreDownloading, Source: "db", NodeId: "w1"}
		return func(s *scene) {
			s.propose(state.PutVolumeRestores(&raftpb.PutVolumeRestores_Item{Spec: &clusterpb.VolumeSpec{Name: name}, To: r}))
		}
	}
	for name, tt := range map[string]struct {
		change func(*scene)
		want   string
	}{
		"superseded": {func(s *scene) { s.propose(state.ChooseVolumeCopy("db", "")) }, "1/00"},
		"missing":    {func(s *scene) { s.report("w1") }, "1/00"},
		"removed":    {func(s *scene) { s.propose(state.RemoveVolume("db")) }, "1/00"},
		"moving": {func(s *scene) {
			s.propose(state.StartVolumeMove([]string{"db"}, &clusterpb.VolumeMove{Id: "m", Source: "w1", Target: "m1"}))
		}, "1/00"},
		"restoring":               {restore("db"), "1/00"},
		"restoring to other name": {restore("other"), "1/00 2/00 3/00"},
		"never mounted":           {func(s *scene) { s.report("w2", "db") }, "2/00 3/00"},
	} {
		t.Run(name, func(t *testing.T) {
			inScene(t, func(s *scene) {
				s.report("w1", "db", "other")
				s.pass(time.Minute)
				tt.change(s)
				s.pass(2 * day)
				s.expectStored("db", tt.want)
			})
		})
	}
}

func TestInvisibleBackupIsAFinding(t *testing.T) {
	inScene(t, func(s *scene) {
		s.locked(func() { s.unshared = true })
		s.report("w1", "db")
		s.expectFindings("backup-cleanup-failed")
	})
}

func TestFailedCheckIsRepeatedInFull(t *testing.T) {
	inScene(t, func(s *scene) {
		s.report("w1", "db=monthly")
		s.pass(time.Minute)
		s.locked(func() { s.broken["db"] = true })
		s.pass(checkPeriod)
		s.expectFindings("backup-check-failed")
		s.locked(func() { clear(s.broken) })
		s.pass(checkPeriod + day)
		s.expectFindings()
		s.locked(func() {
			if got := s.checks["db"]; !slices.Equal(got, []uint32{samplePercent, fullPercent, samplePercent}) {
				s.Errorf("the checks read %v percent", got)
			}
		})
	})
}

func TestImagesOutliveTheClusterBackupsThatUseThem(t *testing.T) {
	inScene(t, func(s *scene) {
		images := new(raftpb.NodeImages)
		for i, loaded := range []bool{true, true, false, true} {
			images.Images = append(images.Images, &clusterpb.NodeImage{Name: fmt.Sprint("docker.io/library/app:", i), Digest: fmt.Sprintf("sha256:%064d", i), Loaded: loaded})
		}
		s.propose(state.ObserveNode(&raftpb.ObserveNode{Id: "m1", Images: images}))
		for _, i := range images.GetImages()[:3] {
			s.deploy(i.GetName() + "@" + i.GetDigest())
			s.pass(time.Hour)
		}
		// Only a rollback needs the loaded images now, and no node has them.
		s.propose(state.ObserveNode(&raftpb.ObserveNode{Id: "m1", Images: new(raftpb.NodeImages)}))
		s.pass(4 * day)
		s.propose(state.DeleteService("app"))
		s.pass(day)
		s.expectStored("images", "1/00 1/01")
		s.pass(2 * day)
		s.expectStored("images", "")
		s.expectFindings()
	})
}

func TestContainersConnectVolumes(t *testing.T) {
	for _, group := range [][]string{{"a.b", "b.c", "c.d"}, {"ab", "bc", "cd"}, {"a.b", "bc", "cd"}} {
		inScene(t, func(s *scene) {
			s.locked(func() { s.sharingWriter = group })
			s.report("w1", group[0]+"=hourly", group[1], group[2], "e.f")
			s.pass(time.Hour)
			s.expectStored(group[2], "1/00 1/01")
			s.expectStored("e.f", "1/00")
			s.pass(day + time.Hour)
			s.expectStored(group[2], "1/23 2/01 2/02")
		})
	}
}

// userStream is the stream of a request from a user who is not an admin.
type userStream struct {
	backuppb.VolumeBackupService_CreateVolumeBackupServer
	scene *scene
}

func (u userStream) Context() context.Context {
	return call.NewContext(u.scene.Context(), call.Principal{CredentialID: "deployer"})
}

func (userStream) Send(*backuppb.CreateVolumeBackupResponse) error { return nil }

func TestOnlyAdminsBackUpTheGroupOfAContainer(t *testing.T) {
	inScene(t, func(s *scene) {
		s.locked(func() { s.sharingWriter = []string{"own", "other"} })
		s.report("w1", "own", "other", "single")
		s.pass(time.Hour)
		for _, name := range []string{"own", "single"} {
			err := s.scheduler.CreateVolumeBackup(&backuppb.CreateVolumeBackupRequest{Name: name}, userStream{scene: s})
			if errdefs.IsPermissionDenied(err) != (name == "own") {
				t.Errorf("backup of %s: %v", name, err)
			}
		}
		s.expectStored("other", "1/00")
		s.expectStored("single", "1/00 1/01")
	})
}
