package backups

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
)

func (s *scene) edit(f func(objects map[string][]byte)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(s.objects)
}

func (s *scene) stored() (backups, markers []string) {
	s.edit(func(objects map[string][]byte) {
		for _, key := range slices.Sorted(maps.Keys(objects)) {
			if name := strings.TrimPrefix(key, "prod/"); strings.HasSuffix(name, ".age") {
				backups = append(backups, name)
			} else {
				markers = append(markers, name)
			}
		}
	})
	return backups, markers
}

func (s *scene) scheduleYearly(keep uint32) {
	s.propose(state.PutBackupSpec(&clusterpb.BackupSpec{
		Schedule: "@yearly", Keep: keep, Recipients: []string{s.key.Recipient().String()},
		Destination: "s3://bucket/prod", S3Endpoint: "fake://s3", S3Secret: "key",
	}))
	s.pass(time.Second)
}

func TestInheritedFilesExpireOnlyAfterSilence(t *testing.T) {
	inScene(t, func(s *scene) {
		s.schedule(2)
		s.pass(5 * time.Minute)
		inherited, _ := s.stored()
		s.resign()
		s.propose(state.SetRecovery(&clusterpb.Recovery{Epoch: s.store.State().Index + 1, At: timestamppb.Now()}))
		s.startTerm()
		s.pass(20 * time.Minute)
		backups, markers := s.stored()
		if len(backups) != 4 || !slices.Equal(backups[:2], inherited) || len(markers) != 2 || s.outcome().GetSurvey() != nil {
			s.Fatalf("got %q, markers %q, survey %v; want %q and two marked files", backups, markers, s.outcome().GetSurvey(), inherited)
		}

		st, later := s.store.State(), time.Now().AddDate(0, 0, 8)
		var files []file
		for _, name := range slices.Concat(backups, markers) {
			files = append(files, file{name: name})
		}
		if got := newListing(st, files).managed(later); len(got) != 4 {
			s.Errorf("after eight days, retention covers %v, want all backups", got)
		}
		original := file{name: nameOf("c1", time.Now(), 3)}
		if got := newListing(st, append(files, original)).managed(later); len(got) != 2 {
			s.Errorf("while the original runs, retention covers %v, want the two own backups", got)
		}
	})
}

func TestLaterLineIsReportedAndAnswered(t *testing.T) {
	inScene(t, func(s *scene) {
		s.scheduleYearly(1)
		drill := nameOf("c1", time.Now(), uint64(time.Now().UnixMicro()))
		s.edit(func(objects map[string][]byte) { objects["prod/"+drill] = nil })
		s.pass(3 * surveyPeriod)
		s.expect(2, 3, 0, "") // one extra backup, which expires nothing
		if got := s.outcome().GetSurvey().GetOtherFile(); got != drill {
			s.Errorf("the other file is %q, want %s", got, drill)
		}
		s.scheduleYearly(1)
		if backups, _ := s.stored(); !slices.Contains(backups, drill) || s.outcome().GetSurvey().GetOtherFile() != drill {
			s.Errorf("after a new schedule, the files are %q and the survey is %v", backups, s.outcome().GetSurvey())
		}
		s.edit(func(objects map[string][]byte) { delete(objects, "prod/"+drill) })
		s.pass(surveyPeriod)
		if got := s.outcome().GetSurvey().GetOtherFile(); got != "" {
			s.Errorf("after its deletion, the other file is %s", got)
		}
	})
}

func TestMissingFileIsReported(t *testing.T) {
	inScene(t, func(s *scene) {
		s.scheduleYearly(1)
		name, data := s.outcome().GetLastSuccess().GetName(), map[string][]byte{}
		s.edit(func(objects map[string][]byte) {
			maps.Copy(data, objects)
			clear(objects)
		})
		s.pass(surveyPeriod)
		if got := s.outcome().GetSurvey().GetMissingFile(); got != name {
			s.Errorf("the missing file is %q, want %s", got, name)
		}
		s.edit(func(objects map[string][]byte) { maps.Copy(objects, data) })
		s.pass(surveyPeriod)
		if got := s.outcome().GetSurvey().GetMissingFile(); got != "" {
			s.Errorf("%s is back, but still counts as missing", got)
		}
	})
}

func TestAnotherManagersDirectoryIsNotMissing(t *testing.T) {
	inScene(t, func(s *scene) {
		s.resign()
		s.propose(state.PutBackupSpec(&clusterpb.BackupSpec{Schedule: "@daily", Destination: "/backups"}))
		name := nameOf("c1", time.Now(), s.store.State().Index)
		s.propose(state.RecordBackup(s.outcome().GetVersion(), &clusterpb.BackupAttempt{Name: name, Hostname: "m2"}))
		for leader, want := range map[string]string{"m1": "", "m2": name} {
			if got := newListing(s.store.State(), nil).survey(nil, leader).GetMissingFile(); got != want {
				s.Errorf("on %s, the missing file is %q, want %q", leader, got, want)
			}
		}
	})
}
