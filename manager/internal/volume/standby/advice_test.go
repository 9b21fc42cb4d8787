package standby

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/manager/internal/volume/failover"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

func TestLapseOfAStoppedDaemon(t *testing.T) {
	leave := func(s scene, announced bool) {
		status := &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_DISCONNECTED, Since: timestamppb.New(s.Now), Announced: announced}
		s.Apply(state.ObserveNode(&raftpb.ObserveNode{Id: "a", Status: status}))
	}
	disconnect := func(s scene) { leave(s, true) }
	extend := func(s scene) { disconnect(s); s.Apply(state.SetLeaseExtension(s.data(), true)) }
	for name, tt := range map[string]struct {
		stop func(scene)
		away time.Duration
		want bool
	}{
		"connected":         {func(scene) {}, time.Minute, false},
		"a short restart":   {disconnect, 26 * time.Second, false},
		"a long restart":    {disconnect, 27 * time.Second, true},
		"presumed stopped":  {func(s scene) { leave(s, false) }, 27 * time.Second, false},
		"down, announced":   {func(s scene) { s.lose(true) }, time.Minute, true},
		"lost unannounced":  {func(s scene) { s.lose(false) }, time.Minute, false},
		"extended":          {extend, 8 * time.Minute, false},
		"extension expired": {extend, 9 * time.Minute, true},
		"not armed":         {func(s scene) { s.reportSource(nil); disconnect(s) }, time.Minute, false},
	} {
		s := armedScene(t)
		s.allowStoppedDaemon()
		now, due := s.Now.Add(tt.away), s.Now.Add(finding.RebootTime).UTC().Format(time.RFC3339)
		tt.stop(s)
		check := failover.At(s.State, now)
		cause, _ := Assessments(check)[0].Lapse(check, "data")
		if (cause != "") != tt.want || tt.want && !strings.HasSuffix(cause, "is due at "+due) {
			t.Errorf("%s: the cause is %q", name, cause)
		}
	}
}

func TestSurveyRecommendsACommandOnlyIfTheFailoverIsBlocked(t *testing.T) {
	for age, automatic := range map[time.Duration]bool{0: true, 6 * time.Minute: false} {
		s := armedScene(t)
		s.reportRound(age, s.fence())
		due := s.Now.Add(30 * time.Second).UTC().Format(time.RFC3339)
		s.lose(false)
		_, advice := Survey(failover.At(s.State, s.Now), []string{"data"}, "a")
		if strings.Contains(advice, "automatically: data at "+due) != automatic || strings.Contains(advice, "muster volume failover") == automatic {
			t.Errorf("with a standby of age %s, the advice is %q", age, advice)
		}
	}
}
