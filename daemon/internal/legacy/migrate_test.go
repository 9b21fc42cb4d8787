package legacy

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/muster/muster/daemon/address"
	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/manager/founding"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storage"
	workerstate "github.com/muster/muster/worker/state"
	"github.com/muster/muster/worker/tasklog"
)

// goldenDir was written by TestWriteFirstReleaseGolden in integration/nightly/install/upgrades.
const goldenDir = "../../../integration/releases/testdata/c45c217a/"

func unpack(t *testing.T, role string) string {
	t.Helper()
	dir := t.TempDir()
	check(t, exec.Command("tar", "--no-same-owner", "-xzf", goldenDir+role+".tar.gz", "-C", dir).Run())
	return dir
}

func migrate(dir string) error {
	return Migrate(dir, filepath.Join(dir, "run"), slog.New(slog.DiscardHandler))
}

func recorded(t *testing.T, dir string) *state.State {
	t.Helper()
	return must(raftstore.RecordedIn(t.Context(), raftstore.Config{Dir: filepath.Join(dir, "raft")}))
}

func saved(dir string) *workerstate.Saved {
	db := must(workerstate.Open(filepath.Join(dir, "worker", workerFile), nil))
	defer db.Close()
	return must(db.Load())
}

// files returns the content of the files below dir.
func files(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := make(map[string]string)
	check(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, d fs.DirEntry, err error) error {
		if all[path] = ""; err == nil && !d.IsDir() {
			all[path] = string(must(os.ReadFile(filepath.Join(dir, path))))
		}
		return err
	}))
	return all
}

const goldenSpec = `
	name: "web" labels {key: "team" value: "a"} replicated {replicas: 2}
	ports {protocol: PROTOCOL_TCP target: 80 published: 8111 mode: MODE_INGRESS} ports {protocol: PROTOCOL_UDP target: 53 mode: MODE_INGRESS}
	update {monitor {}} rollback {monitor {}}
	task {
		containers {
			args: ["sh", "-c"] env: "V=two" dir: "/tmp" labels {key: "c" value: "d"} stop_signal: "SIGKILL" drain_timeout {seconds: 1}
			health {tcp: 80 interval {seconds: 1} start_interval {seconds: 1}} cap_drop: "CAP_NET_RAW" ulimits {name: "nofile" soft: 512 hard: 1024}
		}
		limits {memory_bytes: 67108864} reservations {nano_cpus: 10000000} restart {max_attempts: 9} placement {constraints: "node.platform.os==linux"}
		hostname: "www" hosts: "10.1.1.1 db" dns {servers: "10.1.1.2"} sysctls {key: "net.core.somaxconn" value: "512"}
	}`

// TestGoldenManager compares a migrated directory with the output of the old client. The test does not check
// validity periods, so it still passes after the golden certificates expire.
func TestGoldenManager(t *testing.T) {
	dir := unpack(t, "manager")
	check(t, migrate(dir))
	st, got := recorded(t, dir), make(map[string][]string)
	for n := range st.Nodes() {
		got["nodes"] = append(got["nodes"], n.GetId()+" "+lifecycle.NodeName(n))
	}
	for s := range st.Services() {
		got["services"] = append(got["services"], fmt.Sprint(s.GetId(), " ", s.GetSpec().GetName(), " ", s.GetVersion(), " ", pod.Image(s.GetSpec().GetTask(), s.GetImages())))
		check(t, spec.ValidateService(s.GetSpec()))
	}
	for task := range st.Tasks() {
		got["tasks"] = append(got["tasks"], task.GetId()+" "+lifecycle.Name(task.GetDesired()))
	}
	worker, manager, err := founding.Tokens(st.Cluster().GetRootCa(), st.Secrets())
	check(t, err)
	got["tokens"] = []string{worker, manager}
	for _, name := range []string{"nodes", "services", "tasks", "tokens"} {
		want := slices.Sorted(strings.SplitSeq(strings.ToLower(strings.TrimSpace(string(must(os.ReadFile(goldenDir+name+".txt"))))), "\n"))
		if diff := cmp.Diff(want, slices.Sorted(strings.SplitSeq(strings.ToLower(strings.Join(got[name], "\n")), "\n"))); diff != "" {
			t.Errorf("%s (-old +migrated):\n%s", name, diff)
		}
	}

	web, _ := st.ServiceByName("web")
	want := new(clusterpb.ServiceSpec)
	check(t, prototext.Unmarshal([]byte(goldenSpec), want))
	main := pod.Main(web.GetSpec().GetTask())
	pod.Main(want.GetTask()).Image, pod.Main(want.GetTask()).Args = main.GetImage(), []string{"sh", "-c", main.GetArgs()[2]}
	if diff := cmp.Diff(want, web.GetSpec(), protocmp.Transform()); diff != "" {
		t.Errorf("the spec of web (-want +got):\n%s", diff)
	}
	if h := web.GetHistory(); len(h) != 2 || pod.Main(h[0].GetSpec().GetTask()).GetEnv()[0] != `V={{"{{"}}one}}` ||
		h[1].GetOutcome() != clusterpb.SpecRecord_OUTCOME_COMPLETED || web.GetRestarts() != 1 || web.GetPorts()[1].GetPublished() != 30000 {
		t.Errorf("web is %v", web)
	}
	ingress, _ := st.Network(network.Ingress)
	if c := st.Cluster(); c.GetSpec().GetTaskHistoryLimit() != 7 || len(c.GetRemovedNodes()) != 1 || c.GetLastNodeIndex() != 3 ||
		c.GetDataPathPort() != 4789 || len(ingress.GetSubnets()) != 2 {
		t.Errorf("the cluster is %v with %v", c, ingress)
	}
	self, _ := st.Node(must(mtls.Load(filepath.Join(dir, "identity"))).Identity.NodeID)
	if self.GetRaftAddr() != must(address.Load(dir)).Advertise.String() || !self.GetImages()[0].GetLoaded() {
		t.Errorf("the manager is %v", self)
	}
}

func TestGoldenWorker(t *testing.T) {
	dir, managerDir := unpack(t, "worker"), unpack(t, "manager")
	check(t, errors.Join(migrate(dir), migrate(managerDir)))
	st, got, running := recorded(t, managerDir), saved(dir), 0
	self, _ := st.Node(must(mtls.Load(filepath.Join(dir, "identity"))).Identity.NodeID)
	for want := range st.TasksOn(self.GetId()) {
		if !lifecycle.Serving(want) {
			continue
		}
		running++
		if diff := cmp.Diff(want, got.Tasks[want.GetId()].GetTask(), protocmp.Transform(), protocmp.IgnoreFields(want, "version", "status", "running_at")); diff != "" {
			t.Errorf("(-manager +worker):\n%s", diff)
		}
		if status := got.Statuses[want.GetId()]; status.GetState() != lifecycle.Running || pod.MainStatus(status).GetPid() == 0 {
			t.Errorf("the status of a running task is %v", status)
		}
		if log := fmt.Sprint(files(t, tasklog.TaskDir(dir, want.GetId()))); !strings.Contains(log, "stdout F serving") {
			t.Errorf("the log of a running task is %s", log)
		}
	}
	ingress, _ := st.Network(network.Ingress)
	if n := got.Settings.GetNetworks()[0]; running == 0 || n.GetId() != network.Ingress || !slices.Equal(n.GetSubnets(), ingress.GetSubnets()) ||
		got.Settings.GetSelfIndex() != self.GetIndex() || len(got.Settings.GetManagers()) != 1 || self.GetSpec().GetLabels()["zone"] != "a" ||
		len(got.Ports) != 2 || len(network.Answering(got.Peers[0].GetAttachments())) == 0 || len(got.Peers[0].GetAddresses()) > 0 {
		t.Errorf("%d tasks run on %v, which has saved %+v", running, self, got)
	}
}

func TestMigrationResumesAfterACrash(t *testing.T) {
	reference := unpack(t, "manager")
	originals := files(t, reference)
	check(t, migrate(reference))
	for crashAt := range 5 { // there are four renames
		dir, renames := unpack(t, "manager"), 0
		err := migration{dir: dir, log: slog.New(slog.DiscardHandler), rename: func(from, to string) error {
			if renames++; renames > crashAt {
				return errors.New("crash")
			}
			return os.Rename(from, to)
		}}.run(dir)
		if (err != nil) != (crashAt < 4) {
			t.Fatalf("crash at rename %d: %v", crashAt, err)
		}
		if crashAt == 0 { // as if staging had been interrupted
			check(t, os.Truncate(filepath.Join(dir, stagingName, "raft/raft.db"), 100))
		}
		check(t, errors.Join(migrate(dir), migrate(dir)))
		if diff := cmp.Diff([]any{objects(recorded(t, reference)), saved(reference)}, []any{objects(recorded(t, dir)), saved(dir)}, protocmp.Transform()); diff != "" {
			t.Errorf("crash at rename %d:\n%s", crashAt, diff)
		}
		after := files(t, dir)
		for _, name := range []string{"raft/raft.db", "worker/tasks.db"} {
			if after[backupName+"/"+name] != originals[name] || exists(filepath.Join(dir, stagingName)) {
				t.Errorf("crash at rename %d: %s was not kept among %v", crashAt, name, slices.Sorted(maps.Keys(after)))
			}
		}
	}
}

func TestDamagedDirectoryIsLeftUnchanged(t *testing.T) {
	editLog := func(edit func(*storage.Log) error) func(string) error {
		return func(dir string) error {
			log := must(storage.OpenLog(filepath.Join(dir, "raft/raft.db"), nil))
			return errors.Join(edit(log), log.Close())
		}
	}
	for want, damage := range map[string]func(dir string) error{
		"raft.db is damaged":  func(dir string) error { return os.Truncate(filepath.Join(dir, "raft/raft.db"), 20000) },
		"raft.db is missing":  func(dir string) error { return os.Remove(filepath.Join(dir, "raft/raft.db")) },
		"tasks.db is damaged": func(dir string) error { return os.Truncate(filepath.Join(dir, "worker/tasks.db"), 9000) },
		"entry 9 ":            editLog(func(l *storage.Log) error { return l.DeleteRange(9, 9) }),
		"entry 10 ":           editLog(func(l *storage.Log) error { return l.StoreLog(&raft.Log{Index: 10, Data: []byte("garbage")}) }),
		"entry 11 ": editLog(func(l *storage.Log) error {
			return l.StoreLog(&raft.Log{Index: 11, Type: raft.LogConfiguration, Data: []byte{0xc1}})
		}),
		"web and WEB differ only in case": editLog(func(l *storage.Log) error {
			return l.StoreLog(&raft.Log{Index: must(l.LastIndex()) + 1, Data: encodeOld("raft.v1.Command", `changes {put_service {service {id: "~" spec {name: "WEB"}}}}`)})
		}),
	} {
		dir := unpack(t, "manager")
		check(t, damage(dir))
		before := files(t, dir)
		if err := migrate(dir); err == nil || !strings.Contains(err.Error(), want) || !maps.Equal(before, files(t, dir)) {
			t.Errorf("%s: got %v and the files %v", want, err, slices.Sorted(maps.Keys(files(t, dir))))
		}
	}
}

func TestCurrentDirectoryIsLeftUnchanged(t *testing.T) {
	dir := unpack(t, "manager")
	check(t, errors.Join(os.RemoveAll(filepath.Join(dir, "raft")), os.RemoveAll(filepath.Join(dir, "worker"))))
	f := must(founding.New(t.Context(), founding.Request{ControlAddr: "m:1"}))
	synctest.Test(t, func(t *testing.T) {
		_, link := raft.NewInmemTransport("m")
		store, stop := runStore(t, raftstore.Config{ID: "m", Dir: filepath.Join(dir, "raft"), Transport: link})
		defer stop()
		check(t, errors.Join(store.Bootstrap(t.Context()), store.AwaitLeadership(t.Context()), store.Propose(t.Context(), f.Changes()...)))
	})
	before := files(t, dir)
	if err := migrate(dir); err != nil || !maps.Equal(before, files(t, dir)) {
		t.Errorf("got %v and the files %v", err, slices.Sorted(maps.Keys(files(t, dir))))
	}
}

func runStore(t *testing.T, c raftstore.Config) (store *raftstore.Store, stop func()) {
	t.Helper()
	store = must(raftstore.Open(t.Context(), c))
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- store.Run(ctx) }()
	return store, func() { cancel(); check(t, <-done) }
}

// oldLog describes the raft log of an old manager. Its last entry may have a later term than the
// others.
type oldLog struct{ snapshot, last, lastTerm uint64 }

func (o oldLog) write(t *testing.T, h history, members raft.Configuration) string {
	t.Helper()
	dir := unpack(t, "worker")
	disk := must(storage.Open(filepath.Join(dir, "raft"), nil, hclog.NewNullLogger()))
	defer disk.Log.Close()
	_, encoder := raft.NewInmemTransport("")
	sink := must(disk.Snapshots.Create(raft.SnapshotVersionMax, o.snapshot, 2, members, 1, encoder))
	must(sink.Write(h.Snapshots[o.snapshot]))
	var entries []*raft.Log
	for i := o.snapshot + 1; i <= o.last; i++ {
		entries = append(entries, &raft.Log{Index: i, Term: 2, Data: h.Commands[i-1]})
	}
	entries[len(entries)-1].Term = o.lastTerm
	check(t, errors.Join(sink.Close(), disk.Log.StoreLogs(entries)))
	return dir
}

// TestManagersWithDifferentLogs starts two managers, and then the third.
func TestManagersWithDifferentLogs(t *testing.T) {
	h := loadHistory(t)
	for name, c := range map[string]struct {
		logs [3]oldLog
		want uint64
	}{
		"equal logs, different snapshots":     {[3]oldLog{{50, 200, 2}, {100, 200, 2}, {150, 200, 2}}, 200},
		"one of the first two is behind":      {[3]oldLog{{50, 100, 2}, {50, 200, 2}, {100, 200, 2}}, 200},
		"the third has uncommitted entries":   {[3]oldLog{{50, 150, 2}, {50, 150, 2}, {50, 200, 2}}, 150},
		"a later term beats a longer log":     {[3]oldLog{{50, 200, 2}, {50, 150, 3}, {50, 150, 3}}, 150},
		"the third has an uncommitted term":   {[3]oldLog{{50, 150, 2}, {50, 100, 2}, {50, 200, 9}}, 150},
		"the third is behind by many entries": {[3]oldLog{{150, 250, 2}, {200, 250, 2}, {50, 100, 2}}, 250},
	} {
		t.Run(name, func(t *testing.T) {
			var members raft.Configuration
			for i := range c.logs {
				members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(fmt.Sprint(i)), Address: raft.ServerAddress(fmt.Sprint(i))})
			}
			var dirs []string
			for _, log := range c.logs {
				dirs = append(dirs, log.write(t, h, members))
				check(t, migrate(dirs[len(dirs)-1]))
			}
			for range 2 { // the result survives a restart
				synctest.Test(t, func(t *testing.T) { expectAgreement(t, dirs, h.stateAt(c.want)) })
			}
		})
	}
}

func expectAgreement(t *testing.T, dirs []string, want *state.State) {
	t.Helper()
	var links []*raft.InmemTransport
	var stores []*raftstore.Store
	for i, dir := range dirs {
		addr, link := raft.NewInmemTransport(raft.ServerAddress(fmt.Sprint(i)))
		for _, other := range links {
			link.Connect(other.LocalAddr(), other)
			other.Connect(addr, link)
		}
		store, stop := runStore(t, raftstore.Config{ID: fmt.Sprint(i), Dir: filepath.Join(dir, "raft"), Transport: link})
		defer stop()
		links, stores = append(links, link), append(stores, store)
		time.Sleep(30 * time.Second)
	}
	for i, store := range stores {
		if diff := cmp.Diff(objects(want), objects(store.State()), protocmp.Transform()); diff != "" {
			t.Errorf("manager %d (-want +got):\n%.2000s", i, diff)
		}
	}
}
