package testrun

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/manager/api/apitest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/logdriver"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

func TestDue(t *testing.T) {
	created := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	tested := created.Add(48 * time.Hour)
	policy := &clusterpb.VolumeProtection{BackupTest: true, BackupTestCommand: "check"}
	current := subject{policy: policy}.settings()
	test := func(backup, settings, err string) *clusterpb.BackupTest {
		return &clusterpb.BackupTest{At: timestamppb.New(tested), BackupIds: map[string]string{"db": backup}, Settings: settings, Err: err}
	}
	type status = clusterpb.BackupTestStatus
	for name, c := range map[string]struct {
		age    time.Duration
		status *status
		want   time.Time
		never  bool
	}{
		"first test":                 {age: time.Hour},
		"backup of a new volume":     {age: time.Second, never: true},
		"passed":                     {status: &status{Passed: test("old", current, "")}, want: tested.Add(period)},
		"another command":            {status: &status{Passed: test("new", "other", "")}},
		"failed":                     {status: &status{Failed: test("new", current, "x")}, want: tested.Add(period)},
		"failed, and a newer backup": {status: &status{Failed: test("old", current, "x")}, want: tested.Add(failedPeriod)},
		"blocked":                    {status: &status{Passed: test("old", current, ""), Blocked: test("", current, "x"), BlockedCount: 1}, want: tested.Add(firstRetry)},
		"blocked, another command":   {status: &status{Passed: test("old", current, ""), Blocked: test("", "other", "x"), BlockedCount: 9}},
	} {
		s := subject{"db", &clusterpb.BackupSeries{
			CreatedAt: timestamppb.New(created), Test: c.status,
			Status: &clusterpb.BackupStatus{LastSuccess: &clusterpb.BackupAttempt{Name: "new", At: timestamppb.New(created.Add(c.age))}},
		}, policy, ""}
		if got, ok := s.due(); !got.Equal(c.want) || ok == c.never {
			t.Errorf("%s: due at %s, %t; want %s", name, got, ok, c.want)
		}
	}
}

func TestScheduledTestAwaitsTheImageOfItsService(t *testing.T) {
	const own, other = "sha256:aa", "sha256:bb"
	mount := &clusterpb.Mount{Target: "/d", Source: &clusterpb.Mount_Volume{Volume: &clusterpb.VolumeMount{Volume: &clusterpb.VolumeSpec{Name: "data"}}}}
	cluster := state.CreateCluster(&raftpb.CreateCluster{Id: "c1", Spec: &clusterpb.ClusterSpec{}})
	store := apitest.New(t, cluster, state.PutService(&raftpb.PutService{
		Id: "s1", Images: []*clusterpb.ResolvedImage{{Image: "db", Pinned: "db@" + own}},
		Spec: &clusterpb.ServiceSpec{
			Name: "db", Mode: &clusterpb.ServiceSpec_Replicated{Replicated: &clusterpb.ReplicatedMode{Replicas: 1}},
			Task: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "db", Mounts: []*clusterpb.Mount{mount}}}},
		},
	}))
	for digest, want := range map[string]bool{own: true, other: false} {
		store.Commit(state.SetDataRestore(&clusterpb.DataRestore{Images: []*clusterpb.NodeImage{{Digest: digest}}}))
		if got := (subject{name: "data"}).awaitsRestore(store.State()); got != want {
			t.Errorf("while image %s is restored, the test waits: %t, want %t", digest, got, want)
		}
	}
}

func TestBlockedTestKeepsTheVerdict(t *testing.T) {
	status, passed, failed := new(clusterpb.BackupTestStatus), &clusterpb.BackupTest{Service: "db"}, &clusterpb.BackupTest{Err: "empty"}
	record(status, passed, false)
	record(status, failed, false)
	record(status, &clusterpb.BackupTest{Err: "no room"}, true)
	if status.GetPassed() != passed || status.GetFailed() != failed || status.GetBlockedCount() != 1 {
		t.Errorf("after a blocked test: %v", status)
	}
	if record(status, passed, false); !proto.Equal(status, &clusterpb.BackupTestStatus{Passed: passed}) {
		t.Errorf("after a passed test: %v", status)
	}
}

func TestIsolate(t *testing.T) {
	const host = clusterpb.NamespaceMode_NAMESPACE_MODE_HOST
	token := []*clusterpb.FileReference{{AccountFiles: []*clusterpb.AccountFile{{Token: &clusterpb.TokenSpec{}}}}}
	task := &clusterpb.Task{ServiceName: "db", Ports: []*clusterpb.Port{{Target: 1}}, Spec: &clusterpb.TaskSpec{
		Networks: []*clusterpb.AttachmentSpec{{Network: network.Host}}, Pid: host, Ipc: host, Uts: host,
		Log: &clusterpb.LogDriver{Name: "syslog"}, ServiceAccount: &clusterpb.ServiceAccount{Automount: true},
		Containers: []*clusterpb.ContainerSpec{{Privileged: true, Devices: []*clusterpb.Device{{Path: "/dev/sdb"}}, Files: token}},
	}}
	isolate(task)
	s, c := task.GetSpec(), pod.Main(task.GetSpec())
	for name, kept := range map[string]bool{
		"a port":           len(task.GetPorts()) > 0,
		"a network":        len(s.GetNetworks()) > 0,
		"a host namespace": s.GetPid() == host || s.GetIpc() == host || s.GetUts() == host,
		"the log driver":   s.GetLog().GetName() != logdriver.Local,
		"a token":          s.GetServiceAccount().GetAutomount() || len(c.GetFiles()[0].GetAccountFiles()) > 0,
		"a device":         c.GetPrivileged() || len(c.GetDevices()) > 0,
	} {
		if kept {
			t.Errorf("the task has %s: %v", name, task)
		}
	}
}
