package health

import (
	"strings"
	"testing"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

func TestBackups(t *testing.T) {
	type attempts = []*clusterpb.BackupAttempt
	success := func(ago time.Duration) *clusterpb.BackupAttempt { return &clusterpb.BackupAttempt{At: in(-ago)} }
	failure := &clusterpb.BackupAttempt{At: in(0), Hostname: "a", Err: "full"}
	for _, c := range []struct {
		attempts attempts
		healthy  bool
		want     string
	}{
		{attempts{failure, success(time.Hour)}, true, ""},
		{nil, true, "the first scheduled backup to /b has not finished yet"},
		{attempts{failure}, false, "scheduled backups to /b fail on a (none has succeeded): full"},
		{attempts{success(time.Hour), failure}, true, "scheduled backups to /b fail on a (the last success was at 2029-12-31T23:00:00Z): full"},
		{attempts{success(3 * time.Hour), failure}, false, "scheduled backups to /b fail"},
		{attempts{success(3 * time.Hour)}, false, "the scheduled backup to /b is overdue"},
	} {
		s := newScene()
		st := storetest.State(t, state.CreateCluster(s.cluster), state.PutBackupSpec(&clusterpb.BackupSpec{Schedule: "@hourly", Destination: "/b"}))
		for id, n := range s.nodes {
			st = storetest.Apply(t, st, state.PutNode(n), state.ObserveNode(s.seen[id]))
		}
		for _, a := range c.attempts {
			st = storetest.Apply(t, st, state.RecordBackup(st.Cluster().GetBackups().GetVersion(), a))
		}
		h, got := Assess(st, s.Evidence, now), ""
		for _, p := range h.GetProblems() {
			got += p.GetMessage()
		}
		if h.GetHealthy() != c.healthy || !strings.HasPrefix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("healthy %t, %q; want %t, %q", h.GetHealthy(), got, c.healthy, c.want)
		}
	}
}
