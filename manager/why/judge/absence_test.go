package judge

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	causes "github.com/muster/muster/internal/finding"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// stop marks node a down, after a shutdown of its host or an announced stop of its daemon.
func (s *scene) stop(host, daemon bool) *clusterpb.Node {
	s.Apply(state.ObserveNode(&raftpb.ObserveNode{
		Id: "a", Description: &clusterpb.NodeDescription{Hostname: "a", Stopping: host},
		Status: &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_DOWN, Since: timestamppb.New(s.Now), Announced: daemon},
	}))
	n, _ := s.State.Node("a")
	return n
}

func TestAnnouncedStop(t *testing.T) {
	const refused, expired = whypb.Cause_CAUSE_DAEMON_STOPPED, whypb.Cause_CAUSE_CERTIFICATE_EXPIRED
	for _, tt := range []struct {
		host, daemon   bool
		after          time.Duration
		probe          whypb.Cause
		want, inRemedy string
	}{
		{true, false, minute, refused, "warning host-shut-down: its host was shut down", "rebooting"},
		{true, false, time.Hour, refused, "error host-shut-down: its host was shut down, and it has not returned within 10m0s", "node rm"},
		{true, false, time.Hour, expired, "error certificate-expired: it is down; probed", "clocks"},
		{false, true, minute, refused, "warning daemon-stopped: its daemon was stopped", "uninstalled"},
		{false, false, minute, refused, "error daemon-stopped: it is down; probed", "systemctl start"},
	} {
		s := newScene(t)
		f := Outage(s.State, s.stop(tt.host, tt.daemon), Report{Failure: &whypb.Finding{Cause: tt.probe, Text: "probed"}}, s.Now.Add(tt.after))
		if got := causes.SeverityName(f) + " " + f.GetCode() + ": " + f.GetCause(); got != tt.want || !strings.Contains(f.GetRemedy(), tt.inRemedy) {
			t.Errorf("got %q with the remedy %q, want %q with %q", got, f.GetRemedy(), tt.want, tt.inRemedy)
		}
	}
}

func TestRebootExcusesOnlyMissedBackups(t *testing.T) {
	s := newScene(t)
	s.stop(true, false)
	for _, tt := range []struct {
		code, node string
		after      time.Duration
		want       string
	}{
		{"volume-backup-late", "a", minute, "warning"},
		{"volume-backup-late", "a", time.Hour, "error"},
		{"volume-backup-late", "b", minute, "error"},
		{"volume-backup-shrunk", "a", minute, "error"},
	} {
		found := ExcuseBackups(s.State, []*clusterpb.Finding{{Code: tt.code, Key: tt.node, Severity: causes.SeverityError}}, s.Now.Add(tt.after))
		if got := causes.SeverityName(found[0]); got != tt.want {
			t.Errorf("%+v: got %s", tt, got)
		}
	}
}
