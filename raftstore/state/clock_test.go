package state

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

// unshiftedTimes lists the timestamps that no timer depends on. They are not adjusted when the
// clock is set back.
var unshiftedTimes = []string{
	"cluster.created_at", "cluster.updated_at", "cluster.recovery.at",
	"cluster.removed_nodes.expires_at", // fixed by the certificate
	"backup_set.series.created_at",     // identifies a copy
	"cluster.recovery.earlier",         // identify the lines of history
	// These are the times of backups, and are compared with those in the repository.
	"backup_set.series.accepted_at", "backup_set.series.drop.before.at", "backup_set.series.drop.after.at",
	"backup_set.series.test.passed.captured_at", "backup_set.series.test.failed.captured_at",
	"backup_set.series.test.blocked.captured_at", "backup_set.series.test.running.captured_at",
	"backup_set.series.test.other_failures.captured_at", "backup_set.series.test.dismissed_at",
	"backup_set.series.retention.current.until", "cluster.backup_retention.current.until", // never set
	"balancer.created_at",
	"silence.created_at",                                                                        // identifies a version of the silence
	"node.description.findings.silence.created_at", "node.description.findings.silence.ends_at", // never set
	"receiver.queue.finding.silence.created_at", "receiver.queue.finding.silence.ends_at", // likewise
	"receiver.status.last_success_at", "receiver.status.failing_since", "receiver.queue.finding.started_at", "receiver.queue.ended_at",
	"receiver.queue.deploy.started_at",                                                                             // identifies a revision
	"host.certificate.not_before", "host.certificate.not_after", "host.spares.not_before", "host.spares.not_after", // fixed by the certificate
	"host.certificate.renew_at", "host.spares.renew_at", // by the CA's clock
	"network.created_at", "network.updated_at",
	"file.created_at", "file.updated_at", "file.revisions.created_at",
	"stack.created_at", "stack.updated_at", "stack.revisions.created_at",
	"user.created_at", "user.updated_at", "user.credentials.created_at", "user.credentials.expires_at", // but see shiftCredentials
	"user.identity.issued_at", "user.identity.stale_at", "cluster.spent_id_tokens", // by the identity provider's clock
	"user.used_tokens.stale_at", "cluster.used_tokens.stale_at", // by the issuer's clock
	"node.created_at", "node.updated_at", "node.description.findings.started_at",
	"volume.created_at", "volume.updated_at", "node.volumes.created_at", "node.volumes.used_at", // used_at is by the node's clock
	"volume.copies.created_at", "volume.copies.used_at", // by the node's clock, and compared with its reports
	"node.volumes.anonymous.expires_at",                                     // by the node's clock
	"volume.standby.created_at", "node.volumes.transfer.standby.ordered_at", // identify an order
	"volume.restore.captured_at", "node.volumes.transfer.standby.captured_at", // by the node's clock
	"volume.move.captured_at", "volume.move.lost_at", "volume.move.fenced_at", // the span that was reported to the user
	"volume.move.started_at", // both passes of a move must use the same time
	"service.created_at", "service.updated_at", "service.history.created_at",
	"service.job.checked_at", "service.job.next_at", // calendar times, which must not fire twice
	"service.job.skipped_at", "service.job.runs.scheduled_at", "service.job.queue.scheduled_at",
	"service.update.started_at", "service.update.completed_at", "service.autoscale.decisions.at",
	"task.status.at", "task.status.health.log.start", "task.status.health.log.end", // by the node's clock
	"task.status.containers.started_at", "task.status.containers.finished_at", // likewise
	"task.status.containers.restart_at", "task.status.containers.last_exit.started_at", "task.status.containers.last_exit.finished_at",
	"task.status.containers.first_crash.finished_at", "task.status.containers.first_crash.restarted_at",
	"task.status.events.first_at", "task.status.events.last_at",
	"task.status.containers.health.log.start", "task.status.containers.health.log.end",
	"task.status.containers.readiness.log.start", "task.status.containers.readiness.log.end",
	// Nodes store the choices too, and their times identify copies.
	"volume.choice.at", "node.volumes.choice.at",
	"volume.choice.kept.created_at", "volume.choice.kept.used_at", "volume.choice.kept.lost_at",
	"volume.choice.superseded.created_at", "volume.choice.superseded.used_at", "volume.choice.superseded.lost_at",
	"node.volumes.choice.kept.created_at", "node.volumes.choice.kept.used_at", "node.volumes.choice.kept.lost_at",
	"node.volumes.choice.superseded.created_at", "node.volumes.choice.superseded.used_at", "node.volumes.choice.superseded.lost_at",
	"volume.earlier_failovers.started_at", "volume.earlier_failovers.stopped_at", "volume.earlier_failovers.captured_at",
	"volume.earlier_failovers.lost_at", "volume.earlier_failovers.fenced_at",
}

// visitTimestamps calls visit for each timestamp field of m, creating the field if it is unset.
func visitTimestamps(m protoreflect.Message, path string, visit func(path string, at *timestamppb.Timestamp)) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		// Skip recursive fields too, because the traversal would never end.
		if f.Message() == nil || f.IsMap() || f.ContainingOneof() != nil || f.Message() == m.Descriptor() {
			continue
		}
		var next protoreflect.Message
		switch {
		case !f.IsList():
			next = m.Mutable(f).Message()
		case m.Get(f).List().Len() == 0:
			next = m.Mutable(f).List().AppendMutable().Message()
		default:
			next = m.Get(f).List().Get(0).Message()
		}
		if at, ok := next.Interface().(*timestamppb.Timestamp); ok {
			visit(path+"."+string(f.Name()), at)
			continue
		}
		visitTimestamps(next, path+"."+string(f.Name()), visit)
	}
}

// TestClockIsSetBack checks that each timestamp in the state either moves with the clock or is
// listed in unshiftedTimes.
func TestClockIsSetBack(t *testing.T) {
	start := time.Date(2026, 1, 2, 3, 4, 5, 6, time.UTC)
	const ahead = 24 * time.Hour
	var seen []string
	for _, field := range oneof(new(raftpb.SnapshotItem)) {
		if field.Name() == "end" {
			continue
		}
		item := itemOf(field)
		if item.GetTask() != nil {
			item.GetTask().NodeId = "n1" // the node reports the status
		}
		object := func(i *raftpb.SnapshotItem) protoreflect.Message { return i.ProtoReflect().Mutable(field).Message() }
		visitTimestamps(object(item), string(field.Name()), func(_ string, at *timestamppb.Timestamp) {
			proto.Merge(at, timestamppb.New(start.Add(ahead)))
		})
		if s := item.GetService().GetSpec(); s != nil {
			s.Routes = nil // an empty route is invalid
		}
		if s := item.GetBalancer().GetSpec(); s != nil {
			s.Routes = nil
		}
		if s := item.GetCluster().GetSpec(); s != nil {
			s.DashboardRoute = nil
		}
		tx := begin(NewState(), 1, start.Add(ahead))
		if err := tx.restore(item); err != nil {
			t.Fatal(err)
		}
		s, out := tx.commit().Apply(2, &raftpb.Command{ProposedAt: timestamppb.New(start), Changes: []*raftpb.Change{SetClock()}})
		if out.Err != nil || !s.Time.Equal(start) {
			t.Errorf("time is %v, %v, want %v", s.Time, out.Err, start)
		}
		for got := range snapshotItems(s) {
			visitTimestamps(object(proto.CloneOf(got)), string(field.Name()), func(path string, at *timestamppb.Timestamp) {
				seen = append(seen, path)
				if want := start.Add(ahead); slices.Contains(unshiftedTimes, path) && !at.AsTime().Equal(want) {
					t.Errorf("%s is display-only but was moved to %v", path, at.AsTime())
				} else if !slices.Contains(unshiftedTimes, path) && !at.AsTime().Equal(start) {
					t.Errorf("%s is %v, want %v: move it, or add it to the list of display-only timestamps", path, at.AsTime(), start)
				}
			})
		}
		if watched := field.Name() != "request"; watched && len(out.Touched) > 0 != changesWithClock(field) {
			t.Errorf("%s: watchers were notified of %v", field.Name(), out.Touched)
		}
	}
	for _, path := range unshiftedTimes {
		if !slices.Contains(seen, path) {
			t.Errorf("timestamp field %s does not exist", path)
		}
	}
}

// changesWithClock reports whether the kind has timestamps that are not listed in unshiftedTimes.
func changesWithClock(field protoreflect.FieldDescriptor) (changes bool) {
	visitTimestamps(itemOf(field).ProtoReflect().Mutable(field).Message(), string(field.Name()), func(path string, _ *timestamppb.Timestamp) {
		changes = changes || !slices.Contains(unshiftedTimes, path)
	})
	return changes
}

// TestUnassignedTaskIsSetBack checks that the status time of an unassigned task follows the
// managers' clock.
func TestUnassignedTaskIsSetBack(t *testing.T) {
	at := timestamppb.New(time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC))
	for _, node := range []string{"", "n1"} {
		old := &clusterpb.Task{NodeId: node, Status: &clusterpb.TaskStatus{At: at}}
		moved := !proto.Equal(shiftTaskTimes(old, time.Hour).GetStatus().GetAt(), at)
		if want := node == ""; moved != want {
			t.Errorf("on node %q: moved is %v, want %v", node, moved, want)
		}
		if old.GetStatus().GetAt() != at {
			t.Error("the older state was modified")
		}
	}
}

// TestSmallBackwardStepsAreIgnored checks that the state's time ignores small backward steps. One
// leader's proposals can be reordered, and synchronized clocks still differ slightly.
func TestSmallBackwardStepsAreIgnored(t *testing.T) {
	start := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	s := NewState()
	for i, tt := range []struct{ proposed, want time.Duration }{
		{0, 0},
		{-maxClockSkew, 0},
		{-maxClockSkew - 1, -maxClockSkew - 1}, // set back
		{-maxClockSkew, -maxClockSkew},
		{-2 * maxClockSkew, -maxClockSkew},
		{time.Hour, time.Hour},
	} {
		s, _ = s.Apply(uint64(i+1), &raftpb.Command{ProposedAt: timestamppb.New(start.Add(tt.proposed)), Changes: []*raftpb.Change{SetClock()}})
		if got := s.Time.Sub(start); got != tt.want {
			t.Errorf("proposed at %v, time is %v, want %v", tt.proposed, got, tt.want)
		}
	}
}

// TestClockAdjustmentDoesNotAffectOutcome checks that a clock adjustment does not affect a
// request's outcome. A stale change is still rejected. A successful change still returns its own
// object's ID, although the adjustment also modified other objects.
func TestClockAdjustmentDoesNotAffectOutcome(t *testing.T) {
	start := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	s := NewState()
	apply := func(at time.Time, request string, c *raftpb.Change) Outcome {
		var out Outcome
		s, out = s.Apply(s.Index+1, &raftpb.Command{ProposedAt: timestamppb.New(at), RequestId: request, Changes: []*raftpb.Change{c}})
		return out
	}
	put := func(id string) *raftpb.Change { return PutNode(&raftpb.PutNode{Id: id}) }
	apply(start.Add(time.Hour), "", put("a"))
	if out := apply(start, "r1", put("b")); out.ObjectID != "b" || len(out.Touched) != 2 {
		t.Errorf("got object ID %q and touched %v, want b and two objects", out.ObjectID, out.Touched)
	}
	apply(start.Add(time.Hour), "", put("c"))
	if out := apply(start, "r2", DeleteTask("gone")); out.Err == nil || len(out.Touched) == 0 {
		t.Errorf("a change to a missing object: %v, touched %v", out.Err, out.Touched)
	}
	apply(start.Add(time.Hour), "", put("d"))
	if out := apply(start, "r1", put("b")); out.ObjectID != "b" || len(out.Touched) == 0 {
		t.Errorf("repeated request: object ID %q, touched %v", out.ObjectID, out.Touched)
	}
}

// TestRequestsExpireAfterClockIsSetBack is a regression test: a request with a future
// timestamp blocked the pruning of all later requests.
func TestRequestsExpireAfterClockIsSetBack(t *testing.T) {
	start := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	tx := begin(NewState(), 1, start.Add(24*time.Hour))
	for range keepRequests + 1 {
		tx.index++
		tx.recordRequest(Request{ID: appliedOrder(&raftpb.AppliedRequest{Index: tx.index})}, Outcome{})
	}
	s := tx.commit()
	for i, at := range []time.Duration{0, keepRequestsFor} {
		s, _ = s.Apply(s.Index+1, &raftpb.Command{
			ProposedAt: timestamppb.New(start.Add(at)), RequestId: string(rune('a' + i)), Changes: []*raftpb.Change{SetClock()},
		})
	}
	if got := objectsOf(s).requests.len(); got != keepRequests+1 {
		t.Errorf("%d requests are stored, want the oldest to expire after %v", got, keepRequestsFor)
	}
}

func TestClockCorrectionShiftsOnlyFutureCredentials(t *testing.T) {
	const day, year = 24 * time.Hour, 365 * 24 * time.Hour
	start := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	at := func(d time.Duration) *timestamppb.Timestamp { return timestamppb.New(start.Add(d)) }
	for name, tc := range map[string]struct {
		format         uint32
		corrected, end time.Duration
	}{
		"corrected":      {format.Sixth, time.Hour, time.Hour + day},
		"older managers": {format.Fifth, time.Hour, year + day},
		"reset clock":    {format.Sixth, -year, year + day},
	} {
		s := NewState()
		apply := func(d time.Duration, c *raftpb.Change) {
			s, _ = s.Apply(s.Index+1, &raftpb.Command{ProposedAt: at(d), Changes: []*raftpb.Change{c}})
		}
		apply(0, CreateCluster(&raftpb.CreateCluster{Id: "c", Format: tc.format}))
		apply(year, PutUser(&clusterpb.User{Name: "alice", Credentials: []*clusterpb.Credential{
			{Id: "old", CreatedAt: at(0), ExpiresAt: at(day)}, {Id: "new", CreatedAt: at(year), ExpiresAt: at(year + day)},
		}}))
		apply(tc.corrected, SetClock())
		got := UsersOf(s).Owner("new").GetCredentials()
		if !proto.Equal(got[0].GetExpiresAt(), at(day)) || !proto.Equal(got[1].GetExpiresAt(), at(tc.end)) {
			t.Errorf("%s: the credentials are %v", name, got)
		}
	}
}
