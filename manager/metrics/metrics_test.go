package metrics

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/metric"
	"github.com/muster/muster/internal/task/servicetest"
	"github.com/muster/muster/manager/control"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// scrape returns the metrics that e exports and checks that they include these lines.
func scrape(t *testing.T, e *Exporter, lines ...string) string {
	t.Helper()
	registry, w := prometheus.NewRegistry(), httptest.NewRecorder()
	registry.MustRegister(metric.Collector(e.Collect))
	promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
	for _, line := range lines {
		if !strings.Contains(w.Body.String(), "\nmuster_"+line+"\n") {
			t.Fatalf("no %s in:\n%s", line, w.Body)
		}
	}
	return w.Body.String()
}

func TestLeaderCountsTaskTransitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := storetest.New(t)
		e := New(Config{
			Store:       store,
			Dispatcher:  func() (int, int) { return 3, 7 },
			Controllers: func() []*control.Controller { return []*control.Controller{{Name: "fill"}} },
			Tally:       func(*state.State, *clusterpb.Service) (uint32, uint32) { return 2, 0 },
		})
		go func() { _ = e.Run(t.Context()) }()
		step := func(changes ...*raftpb.Change) {
			t.Helper()
			time.Sleep(2 * time.Second)
			if err := store.Propose(t.Context(), changes...); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		step(
			state.PutNode(&raftpb.PutNode{Id: "n", Role: clusterpb.NodeRole_NODE_ROLE_WORKER, Spec: &clusterpb.NodeSpec{}}),
			state.PutService(&raftpb.PutService{Id: "s", Spec: &clusterpb.ServiceSpec{Name: "web"}}),
			state.CreateTask(&clusterpb.Task{Id: "t", ServiceId: "s", Slot: 1, Desired: lifecycle.Running}),
		)
		scrape(t, e, "raft_is_leader 1", "raft_commit_duration_seconds_count 1", "raft_proposals_pending 0",
			"dispatcher_sessions 3", "dispatcher_queue_depth 7", `controller_queue_depth{controller="fill"} 0`,
			`nodes{state="unknown"} 1`, `tasks{state="new"} 1`, `tasks{state="running"} 0`,
			`service_desired_tasks{service="web"} 2`, `service_running_tasks{service="web"} 0`, `service_oom_failures_total{service="web"} 0`)

		step(state.AssignTask("t", "n", nil))
		step(state.ObserveTask("t", &clusterpb.TaskStatus{State: lifecycle.Running}))
		scrape(t, e, `tasks{state="running"} 1`, `service_running_tasks{service="web"} 1`)

		step(state.ObserveTask("t", &clusterpb.TaskStatus{State: lifecycle.Failed, Containers: []*clusterpb.ContainerStatus{{OomKilled: true}}}))
		step(state.SetDesired("t", lifecycle.Shutdown, ""))
		scrape(t, e, "scheduling_delay_seconds_sum 2", "start_delay_seconds_sum 4",
			`service_task_failures_total{service="web"} 1`, `service_oom_failures_total{service="web"} 1`)

		step(state.CreateTask(&clusterpb.Task{Id: "u", ServiceId: "s", Slot: 1, Desired: lifecycle.Running}))
		step(state.ObserveTask("u", servicetest.Crashed(lifecycle.Running, 2)))
		step(state.ObserveTask("u", servicetest.Restarted(2)))
		scrape(t, e, `service_task_failures_total{service="web"} 3`, `service_oom_failures_total{service="web"} 1`)

		step(state.DeleteService("s"))
		if text := scrape(t, e, "services 0"); strings.Contains(text, "web") || e.progress.failuresOf("s") != (failures{}) {
			t.Errorf("metrics of the removed service remain:\n%s", text)
		}
	})
}

func TestAFollowerExportsOnlyItsRaftMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, link := raft.NewInmemTransport("m1")
		store, err := raftstore.Open(t.Context(), raftstore.Config{ID: "m1", Transport: link})
		if err != nil {
			t.Fatal(err)
		}
		go func() { _ = store.Run(t.Context()) }()
		for line := range strings.Lines(scrape(t, New(Config{Store: store}), "raft_is_leader 0", "raft_has_leader 0")) {
			if !strings.Contains(line, "muster_raft_") {
				t.Errorf("it exports %s", line)
			}
		}
	})
}

func TestStandbysAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := storetest.New(t)
		changes := []*raftpb.Change{state.PutNode(&raftpb.PutNode{Id: "n", Role: clusterpb.NodeRole_NODE_ROLE_WORKER, Spec: &clusterpb.NodeSpec{}})}
		for i := range metric.MaxObjects + 2 {
			name, order := "v"+strconv.Itoa(i), &raftpb.SetVolumeStatus_Standby{Standby: &clusterpb.VolumeStandby{Target: "n"}}
			changes = append(changes, state.CreateVolume(&clusterpb.VolumeSpec{Name: name}, nil), state.SetVolumeStatus(&raftpb.SetVolumeStatus{Name: name, Status: order}))
		}
		err := store.Propose(t.Context(), state.CreateCluster(&raftpb.CreateCluster{Id: "c", Format: format.Newest}))
		if err := errors.Join(err, store.Propose(t.Context(), changes...)); err != nil {
			t.Fatal(err)
		}
		e := New(Config{Store: store, Dispatcher: func() (int, int) { return 0, 0 }, Controllers: func() []*control.Controller { return nil }})
		if got := strings.Count(scrape(t, e, `metrics_omitted{kind="standby"} 2`), "standby_stale{"); got != metric.MaxObjects {
			t.Errorf("%d standbys are exported, want %d", got, metric.MaxObjects)
		}
	})
}

func TestBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := storetest.New(t)
		e := New(Config{Store: store, Dispatcher: func() (int, int) { return 0, 0 }, Controllers: func() []*control.Controller { return nil }})
		scrape(t, e, "backup_scheduled 0", "backup_overdue 0", "backup_last_success_timestamp_seconds 0")
		err := store.Propose(t.Context(),
			state.CreateCluster(&raftpb.CreateCluster{Id: "c", Format: format.Newest}), state.PutBackupSpec(&clusterpb.BackupSpec{Schedule: "@daily"}))
		version := store.State().Cluster().GetBackups().GetVersion()
		err = errors.Join(err, store.Propose(t.Context(),
			state.RecordBackup(version, &clusterpb.BackupAttempt{At: &timestamppb.Timestamp{Seconds: 60}, SizeBytes: 7}),
			state.RecordBackup(version, &clusterpb.BackupAttempt{Err: "full"})))
		if err != nil {
			t.Fatal(err)
		}
		scrape(t, e, "backup_scheduled 1", "backup_overdue 1", "backup_consecutive_failures 1", "backup_last_success_timestamp_seconds 60", "backup_last_size_bytes 7")
	})
}
