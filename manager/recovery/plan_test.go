package recovery_test

import (
	"bytes"
	"math"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/manager/recovery"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	recoverypb "github.com/muster/muster/proto/recovery/v1"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

type resp = recoverypb.ProbeResponse

// idOf pads a name to the length of an ID.
func idOf(name string) string { return strings.Repeat("0", 25-len(name)) + name }

// cluster returns a state with the managers m1 to m5 and the worker w1, in the first state format.
func cluster(t testing.TB) *state.State {
	t.Helper()
	changes := []*raftpb.Change{state.CreateCluster(&raftpb.CreateCluster{Id: "c1"})}
	for _, name := range []string{"m1", "m2", "m3", "m4", "m5", "w1"} {
		put := &raftpb.PutNode{Id: idOf(name), Role: role.Manager, RaftAddr: name + ":2377"}
		if name == "w1" {
			put.Role, put.RaftAddr = role.Worker, ""
		}
		changes = append(changes, state.PutNode(put),
			state.ObserveNode(&raftpb.ObserveNode{Id: idOf(name), Description: &clusterpb.NodeDescription{Hostname: name, ControlAddr: name + ":2377"}}))
	}
	return storetest.State(t, changes...)
}

func found(name string, a *resp) recovery.Finding {
	return recovery.Finding{Node: &clusterpb.FormerNode{Id: idOf(name), Hostname: name, Addr: name + ":2377", Manager: name[0] == 'm'}, Answer: a}
}

// restore returns the Case of a restore on a new host. The recovering function returns the Case in which m1 recovers a
// cluster with the given number of voters.
func restore(findings ...recovery.Finding) recovery.Case {
	return recovery.Case{Self: idOf("new"), Addr: "new:2377", DataAddr: "new", Found: findings, Now: storetest.Start().Add(time.Hour)}
}

func recovering(voters int, findings ...recovery.Finding) recovery.Case {
	c := restore(findings...)
	c.Self, c.Addr, c.Own = idOf("m1"), "m1:2377", &resp{Term: 2, Index: 100}
	for _, name := range []string{"m1", "m2", "m3", "m4", "m5"}[:voters] {
		c.Members = append(c.Members, raftstore.Member{ID: idOf(name), Voter: true})
	}
	return c
}

func apply(st *state.State, p *recovery.Plan, c recovery.Case) (*state.State, error) {
	next, out := st.Apply(p.Epoch, &raftpb.Command{ProposedAt: timestamppb.New(c.Now), Changes: p.Changes})
	return next, out.Err
}

func TestRecoveryPreconditionsAndDataLoss(t *testing.T) {
	same, removesM2 := &resp{Term: 2, Index: 100}, &resp{RemovedNodes: []string{idOf("m2")}}
	rejecting := found("m2", nil)
	rejecting.Err = errdefs.ErrPermissionDenied
	for name, c := range map[string]struct {
		recovery.Case
		wantErr  string
		complete bool
	}{
		"one of two voters has every write":         {recovering(2), "", true},
		"one of three voters may miss writes":       {recovering(3), "", false},
		"two of four voters have every write":       {recovering(4, found("m2", same)), "", true},
		"two of five voters may miss writes":        {recovering(5, found("m2", same)), "", false},
		"a worker reports a higher index":           {recovering(2, found("w1", &resp{Index: 101})), "", false},
		"quorum during an election":                 {recovering(3, found("m2", same)), "has a quorum", true},
		"another manager has a leader":              {recovering(5, found("m2", &resp{Term: 2, Index: 100, HasLeader: true})), "has a quorum", false},
		"a longer log":                              {recovering(5, found("m2", &resp{Term: 2, Index: 101})), "m2 has a longer log", false},
		"a later term":                              {recovering(5, found("m2", &resp{Term: 3, Index: 99})), "m2 has a longer log", false},
		"more entries of an older term":             {recovering(5, found("m2", &resp{Term: 1, Index: 200})), "", false},
		"a later recovery":                          {recovering(3, found("w1", &resp{Epoch: 5000, Index: 5000})), "w1 has joined a later recovery", false},
		"a manager that was removed":                {recovering(3, rejecting), "m2 rejects this manager", false},
		"a backup with an old root":                 {restore(rejecting), "m2 does not trust the CA", false},
		"restore without managers":                  {restore(found("m1", nil), found("w1", &resp{Index: 500})), "", false},
		"restore while a manager survives":          {restore(found("m2", same)), `still has manager m2, without a quorum`, false},
		"restore while a promoted manager survives": {restore(found("w1", &resp{Term: 2, HasLeader: true})), "still works", false},
		"restore while a removed manager survives":  {restore(found("m2", same), found("w1", removesM2), found("w2", removesM2)), "", false},
		"false removal cannot hide a leader":        {restore(found("m2", &resp{Term: 2, HasLeader: true}), found("w1", removesM2), found("w2", removesM2)), "still works", false},
		"one worker's report cannot hide a log":     {restore(found("m2", same), found("w1", removesM2)), "still has manager m2", false},
	} {
		p, err := recovery.Decide(cluster(t), c.Case)
		if err != nil {
			t.Fatal(name, err)
		}
		if got := p.Preview.GetRefusal(); !strings.Contains(got, c.wantErr) || (got == "") != (c.wantErr == "") || p.Preview.GetComplete() != c.complete {
			t.Errorf("%s: refusal %q and complete %v, want %q and %v", name, got, p.Preview.GetComplete(), c.wantErr, c.complete)
		}
	}
}

func TestClosedPortSuggestsLockedManager(t *testing.T) {
	closed, open := found("m2", nil), cluster(t)
	closed.Err = syscall.ECONNREFUSED
	locked := storetest.Apply(t, open, state.RaiseFormat(format.Second, []string{idOf("m1"), idOf("m2"), idOf("m3"), idOf("m4"), idOf("m5")}))
	locked = storetest.Apply(t, locked, state.PutLockedClusterSpec(locked.Cluster().GetVersion(), &clusterpb.ClusterSpec{Autolock: true}, "key"))
	for st, want := range map[*state.State]bool{open: false, locked: true} {
		p, err := recovery.Decide(st, recovering(3, closed))
		if err != nil || strings.Contains(p.Preview.String(), "muster swarm unlock") != want {
			t.Errorf("autolock %v: %+v, %v", want, p, err)
		}
	}
}

func TestEpoch(t *testing.T) {
	clock := uint64(restore().Now.UnixMicro())
	for reported, want := range map[uint64]uint64{
		500:            clock,
		clock + 7:      clock + 1_000_007, // the clock of an earlier recovery was ahead
		math.MaxUint64: clock,             // a false report
	} {
		if p, err := recovery.Decide(cluster(t), restore(found("w1", &resp{Index: reported}))); err != nil || p.Epoch != want {
			t.Errorf("a node reports index %d: %+v, %v, want epoch %d", reported, p, err, want)
		}
	}
}

func TestRecoveredState(t *testing.T) {
	st := cluster(t)
	removed := []string{idOf("m1"), idOf("m2"), idOf("gone"), "../junk"}
	c := recovering(5, found("m2", nil), found("w1", &resp{RemovedNodes: append(removed, idOf("m3"))}), found("late", &resp{RemovedNodes: removed}))
	p, err := recovery.Decide(st, c)
	if err != nil {
		t.Fatal(err)
	}
	if st, err = apply(st, p, c); err != nil {
		t.Fatal(err)
	}
	var got []string
	for n := range st.Nodes() {
		got = append(got, strings.TrimLeft(n.GetId(), "0")+":"+n.GetRole().String()[10:11]+role.Desired(n).String()[10:11])
		// A former manager's description must still have RunsManager set. Otherwise the node would be promoted again
		// before it has discarded its log.
		if role.Desired(n) != n.GetRole() && !n.GetDescription().GetRunsManager() {
			t.Errorf("%s is not described as running a manager", n.GetId())
		}
	}
	for _, r := range st.Cluster().GetRemovedNodes() {
		got = append(got, "-"+strings.TrimLeft(r.GetId(), "0"))
	}
	for _, n := range st.Cluster().GetRecovery().GetPending() {
		got = append(got, "?"+n.GetHostname())
	}
	if got, want := strings.Join(got, " "), "m1:MM m3:WW m4:WM m5:WM w1:WW late:WW -m2 -gone ?w1 ?late ?m2 ?m3 ?m4 ?m5"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if format.Of(st.Cluster()) != format.Second || !p.Preview.GetRaisesFormat() {
		t.Errorf("format %d, previewed as raised: %v", format.Of(st.Cluster()), p.Preview.GetRaisesFormat())
	}
	if _, err := recovery.Decide(state.NewState(), c); !errdefs.IsFailedPrecondition(err) {
		t.Errorf("a manager without state: %v", err)
	}
}

func TestWhichRemovalReportsAreAccepted(t *testing.T) {
	report := func(name string, removed ...string) recovery.Finding {
		a := &resp{Term: 9, Index: 500}
		for _, n := range removed {
			a.RemovedNodes = append(a.RemovedNodes, idOf(n))
		}
		return found(name, a)
	}
	here := found("late", nil)
	here.Node.Addr = restore().Addr
	for name, c := range map[string]struct {
		recovery.Case
		want string
	}{
		"one worker":                               {restore(report("w1", "m1", "m2", "junk")), ""},
		"one worker with duplicate reports":        {restore(report("w1", "m1", "m1", "m1")), ""},
		"unknown node that claims to be a manager": {restore(report("m9", "m1")), ""},
		"two workers":                              {restore(report("w1", "m1"), report("w2", "m1", "m2")), "m1"},
		"two of three, excluding the removed node": {restore(report("w1", "m1"), report("w2", "m1"), report("w3"), report("m1")), "m1"},
		"two of four":                              {restore(report("w1", "m1"), report("w2", "m1"), report("w3"), report("w4")), ""},
		"a manager":                                {restore(report("m2", "w1"), report("w2"), report("w3")), "w1"},
		"manager that was itself removed":          {restore(report("m2", "w1"), report("w1", "m2"), report("w2", "m2")), "m2"},
		"unverified address":                       {restore(here), ""},
	} {
		st := cluster(t)
		p, err := recovery.Decide(st, c.Case)
		if err == nil {
			st, err = apply(st, p, c.Case)
		}
		if err != nil {
			t.Fatal(name, err)
		}
		var got []string
		for _, r := range st.Cluster().GetRemovedNodes() {
			got = append(got, strings.TrimLeft(r.GetId(), "0"))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: revoked %v, want %q", name, got, c.want)
		}
	}
}

// TestIsolatedCopyTakesNoBackups checks that an isolated copy has no backup schedule. The schedule's retention policy
// would delete the original cluster's backups.
func TestIsolatedCopyTakesNoBackups(t *testing.T) {
	st := storetest.Apply(t, cluster(t), state.PutBackupSpec(&clusterpb.BackupSpec{Schedule: "@daily", Destination: "/backups", Keep: 1}))
	c := restore()
	c.Isolated = true
	p, err := recovery.Decide(st, c)
	if err == nil {
		st, err = apply(st, p, c)
	}
	if err != nil || st.Cluster().GetBackups() != nil || len(st.Cluster().GetRecovery().GetPending()) > 0 {
		t.Errorf("%v, %v", st.Cluster(), err)
	}
}

func TestIsolatedCopyOrdersNoCertificates(t *testing.T) {
	for isolated, want := range map[bool]string{true: spec.NoACMEDirectory, false: spec.DefaultACMEDirectory} {
		st := cluster(t)
		var managers []string
		for n := range st.Nodes() {
			managers = append(managers, n.GetId())
		}
		st = storetest.Apply(t, st, state.RaiseFormat(format.Third, managers))
		c := restore()
		c.Isolated = isolated
		p, err := recovery.Decide(st, c)
		if err == nil {
			st, err = apply(st, p, c)
		}
		if got := spec.ACMEDirectory(st.Cluster().GetSpec()); err != nil || got != want {
			t.Errorf("isolated=%t: the directory is %s: %v", isolated, got, err)
		}
	}
}

func TestIsolatedCopyLeavesAddressRecordsAlone(t *testing.T) {
	for isolated, want := range map[bool]int{true: 0, false: 1} {
		st := cluster(t)
		var managers []string
		for n := range st.Nodes() {
			managers = append(managers, n.GetId())
		}
		st = storetest.Apply(t, st, state.RaiseFormat(format.Newest, managers))
		settings := &clusterpb.ClusterSpec{Acme: &clusterpb.ACME{Dns: &clusterpb.ACMEDNS{Publish: []string{"a.org"}}}}
		st = storetest.Apply(t, st, state.PutClusterSpec(st.Cluster().GetVersion(), settings), state.SetPublishedHost(&raftpb.SetPublishedHost{Host: "a.org"}))
		c := restore()
		c.Isolated = isolated
		p, err := recovery.Decide(st, c)
		if err == nil {
			st, err = apply(st, p, c)
		}
		listed, stored := st.Cluster().GetSpec().GetAcme().GetDns().GetPublish(), st.Secrets().GetPublishedHosts()
		if err != nil || len(listed) != want || len(stored) != want {
			t.Errorf("isolated=%t: the hosts are %v and %v: %v", isolated, listed, stored, err)
		}
	}
}

// FuzzRestore restores an arbitrary backup with a valid checksum, with a node that sends arbitrary
// responses. The restored state must be readable at the next start.
func FuzzRestore(f *testing.F) {
	f.Add(storetest.Snapshot(f, cluster(f)), uint64(500), idOf("m2"), false)
	f.Add(storetest.Snapshot(f, cluster(f)), uint64(math.MaxUint64), "", true)
	f.Add(storetest.Snapshot(f, state.NewState()), uint64(0), idOf("x"), false)
	f.Fuzz(func(t *testing.T, snapshot []byte, index uint64, removed string, isolated bool) {
		from, err := state.ReadSnapshot(bytes.NewReader(snapshot))
		if err != nil {
			return
		}
		c := restore(found("w1", &resp{Index: index, RemovedNodes: []string{removed}}))
		c.Isolated = isolated
		disk := raftstore.NewMemory()
		_, err = raftstore.Recover(t.Context(), raftstore.Config{ID: c.Self, Memory: disk}, raftstore.Recovery{Addr: c.Addr, From: from, Decide: c.Changes})
		metas, _ := disk.Snapshots.List()
		if (err == nil) != (len(metas) == 1) {
			t.Fatalf("%d snapshots after %v", len(metas), err)
		}
		if err != nil {
			return
		}
		_, content, err := disk.Snapshots.Open(metas[0].ID)
		if err != nil {
			t.Fatal(err)
		}
		st, err := state.ReadSnapshot(content)
		if err != nil || st.Index <= from.Index || st.Index != st.Cluster().GetRecovery().GetEpoch() {
			t.Fatalf("restored %v from index %d: %v", st, from.Index, err)
		}
		for n := range st.Nodes() {
			if role.Votes(n) != (n.GetId() == c.Self) {
				t.Errorf("node %v", n)
			}
		}
	})
}

// The restoring host has taken m1's address. Only the host's volumes show whether the host also has m1's disk.
func TestPreviewOmitsVolumesOfRestoringHost(t *testing.T) {
	data := func(created int64) []*clusterpb.NodeVolume {
		return []*clusterpb.NodeVolume{{Spec: &clusterpb.VolumeSpec{Name: "data"}, CreatedAt: &timestamppb.Timestamp{Seconds: created}}}
	}
	for name, tt := range map[string]struct {
		format  uint32
		own     []*clusterpb.NodeVolume
		warning string
	}{
		"the same disk":                 {format.Third, data(5), ""},
		"an empty disk":                 {format.Third, nil, "volume data stays on node m1"},
		"another volume with that name": {format.Third, data(6), "volume data stays on node m1"},
		"a format that pauses it":       {format.Second, data(5), "it is paused"},
	} {
		st := cluster(t)
		st, out := st.Apply(st.Index+1, &raftpb.Command{ProposedAt: timestamppb.New(st.Time), Changes: []*raftpb.Change{
			state.RaiseFormat(tt.format, []string{idOf("m1"), idOf("m2"), idOf("m3"), idOf("m4"), idOf("m5")}),
			state.ObserveNode(&raftpb.ObserveNode{Id: idOf("m1"), Volumes: &raftpb.NodeVolumes{Volumes: data(5)}}),
		}})
		c := restore(found("m1", nil))
		c.Addr, c.Volumes = "m1:2377", tt.own
		p, err := recovery.Decide(st, c)
		if err != nil || out.Err != nil {
			t.Fatal(err, out.Err)
		}
		if got := strings.Join(p.Preview.GetVolumeWarnings(), "; "); !strings.Contains(got, tt.warning) || (got == "") != (tt.warning == "") {
			t.Errorf("%s: the warnings are %q, want %q", name, got, tt.warning)
		}
	}
}
