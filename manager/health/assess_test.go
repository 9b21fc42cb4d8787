package health

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/manager/why/judge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	quorumpb "github.com/muster/muster/proto/quorum/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/role"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

var now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

// scene is a healthy cluster with the managers a (the leader), b and c, and the worker w.
type scene struct {
	judge.Evidence
	cluster *raftpb.CreateCluster
	nodes   map[string]*raftpb.PutNode
	seen    map[string]*raftpb.ObserveNode
}

func newScene() *scene {
	s := &scene{
		Evidence: judge.Evidence{Self: "a", Voters: []string{"a", "b", "c"}, Reports: map[string]judge.Report{}},
		cluster:  &raftpb.CreateCluster{Id: "c", Format: format.Newest, Spec: &clusterpb.ClusterSpec{}},
		nodes:    map[string]*raftpb.PutNode{}, seen: map[string]*raftpb.ObserveNode{},
	}
	for _, id := range []string{"a", "b", "c", "w"} {
		s.nodes[id] = &raftpb.PutNode{Id: id, Role: role.Worker}
		s.seen[id] = &raftpb.ObserveNode{
			Id: id, Description: &clusterpb.NodeDescription{Version: "1.0"}, Status: &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_READY},
		}
	}
	for _, id := range s.Voters {
		s.nodes[id].Role, s.nodes[id].RaftAddr = role.Manager, id+":2377"
		s.Reports[id] = judge.Report{Sent: now, Received: now, Answer: &whypb.ExamineResponse{
			ReceivedAt: in(0), AnsweredAt: in(0), CertificateExpiresAt: in(20 * day), Replica: &quorumpb.Replica{LeaderId: "a", AppliedIndex: 5000},
		}}
	}
	s.of("a").LeaderIndex = 5000
	return s
}

func in(d time.Duration) *timestamppb.Timestamp { return timestamppb.New(now.Add(d)) }

func (s *scene) of(id string) *whypb.ExamineResponse { return s.Reports[id].Answer }

func (s *scene) lose(id string, cause whypb.Cause) {
	s.Reports[id] = judge.Report{Failure: &whypb.Finding{Cause: cause, Text: "silent"}}
}

func rootFor(t *testing.T, left time.Duration) []byte {
	t.Helper()
	key, template := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), &x509.Certificate{NotAfter: now.Add(left)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

func TestAssess(t *testing.T) {
	const gone, closed = whypb.Cause_CAUSE_NODE_UNREACHABLE, whypb.Cause_CAUSE_DAEMON_STOPPED
	for _, tt := range []struct {
		first     string // prefix of the first problem
		healthy   bool
		tolerance uint32
		change    func(*scene)
	}{
		{"", true, 1, func(s *scene) { s.cluster.RootCa = rootFor(t, 200*day) }},
		{"", true, 1, func(s *scene) { s.of("b").Replica = nil }}, // an older version
		{"", true, 1, func(s *scene) { s.of("b").Replica.AppliedIndex, s.of("c").Replica.AppliedIndex = 4000, 5001 }},
		{"", true, 1, func(s *scene) {
			s.cluster.Spec.CertExpiry, s.of("b").CertificateExpiresAt = durationpb.New(day), in(5*time.Hour)
		}},
		{`b: silent; bring it back, or run "muster node demote b"`, false, 0, func(s *scene) { s.lose("b", gone) }},
		{`c: silent; bring it back, or run "muster node rm --force c"`, false, 0, func(s *scene) { s.lose("c", gone); s.Voters = s.Voters[:2] }},
		{"b: silent; its daemon is stopped or has halted", false, 0, func(s *scene) { s.lose("b", closed) }},
		{"b: silent; if its daemon runs, it is probably locked", false, 0, func(s *scene) { s.lose("b", closed); s.cluster.Spec.Autolock, s.cluster.UnlockKey = true, "key" }},
		{"no quorum: a finds 1 of 3 managers working, but needs 2; if the others are permanently lost", false, 0, func(s *scene) { s.lose("b", gone); s.lose("c", gone) }},
		{"no quorum: a finds 1 of 3 managers working, but needs 2; it may have been removed", false, 0, func(s *scene) {
			s.lose("b", gone)
			s.lose("c", whypb.Cause_CAUSE_CERTIFICATE_REFUSED)
		}},
		{"workers have a nearly full disk: w", true, 1, func(s *scene) { s.seen["w"].Description.Warnings = []string{"disk pressure: low"} }},
		{"3 of 3 managers work, but there is no leader", false, 0, func(s *scene) { s.of("a").LeaderIndex = 0 }},
		{"", true, 1, func(s *scene) { s.RecentElections = 4 }},
		{"the managers started 5 elections in the last 10 minutes", true, 1, func(s *scene) { s.RecentElections = 5 }},
		{"b: it does not follow the leader", false, 0, func(s *scene) { s.of("b").Replica.LeaderId = "" }},
		{"b: it is 1001 entries behind", false, 0, func(s *scene) { s.of("b").Replica.AppliedIndex = 3999 }},
		{"b: it cannot write its log: full", false, 0, func(s *scene) { s.of("b").Replica.DiskError = "full" }},
		{"b: a write to its log takes 1s", true, 1, func(s *scene) { s.of("b").Replica.DiskLatency = durationpb.New(time.Second) }},
		{"b: its raft log has grown to 1024 MiB", true, 1, func(s *scene) { s.of("b").Replica.LogBytes = 1 << 30 }},
		{"b: its certificate is valid only until 2030-01-02", false, 1, func(s *scene) { s.of("b").CertificateExpiresAt = in(day) }},
		{"b: its clock is 1m0s behind", false, 1, func(s *scene) { s.of("b").ReceivedAt, s.of("b").AnsweredAt = in(-time.Minute), in(-time.Minute) }},
		{"b: no gossip", true, 1, func(s *scene) { s.seen["b"].Status.Message = "no gossip" }},
		{"a: disk pressure: low", false, 1, func(s *scene) {
			s.seen["a"].Description.Warnings, s.seen["a"].Status.Message = []string{"disk pressure: low"}, "disk pressure: low"
		}},
		{"b: no containerd", false, 1, func(s *scene) {
			s.seen["b"].Status = &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_UNWELL, Message: "no containerd"}
		}},
		{"b: its host is shutting down", false, 1, func(s *scene) {
			s.seen["b"].Description.Stopping, s.seen["b"].Description.Troubles = true, []string{"no containerd"}
			s.seen["b"].Status = &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_UNWELL, Message: "its host is shutting down"}
		}},
		{"c: its role change is not complete: it is not a raft voter", false, 0, func(s *scene) { s.Voters, s.nodes["c"].RaftAddr = s.Voters[:2], "" }},
		{"2 managers tolerate no more failures than 1", true, 0, func(s *scene) { s.Voters = s.Voters[:2]; delete(s.Reports, "c") }},
		{"the root certificate is valid only until 2030-02-01", true, 1, func(s *scene) { s.cluster.RootCa = rootFor(t, 31*day) }},
		{"the root certificate is valid only until 2030-01-02", false, 1, func(s *scene) { s.cluster.RootCa = rootFor(t, day) }},
		{"the nodes run different versions: 0.9, 1.0", true, 1, func(s *scene) { s.seen["w"].Description.Version = "0.9" }},
		{"the last upgrade is not finalized", true, 1, func(s *scene) { s.cluster.Format = 0 }},
		{"workers are not ready: w;", true, 1, func(s *scene) { s.seen["w"].Status.State = clusterpb.NodeStatus_STATE_DOWN }},
		{"the overlay is not encrypted, and uses the public addresses of b, w:", true, 1, func(s *scene) {
			s.seen["b"].Description.DataAddr, s.seen["w"].Description.DataAddr = "203.0.113.7", "2001:db8::7"
		}},
		{"", true, 1, func(s *scene) {
			s.seen["b"].Description.DataAddr, s.seen["w"].Description.DataAddr = "100.64.0.7", "fd00::7"
		}},
		{"auto-promote is on, but no ready worker", true, 1, func(s *scene) { s.cluster.Spec.AutoPromote = true }},
	} {
		s := newScene()
		tt.change(s)
		changes := []*raftpb.Change{state.CreateCluster(s.cluster)}
		for id, n := range s.nodes {
			changes = append(changes, state.PutNode(n), state.ObserveNode(s.seen[id]))
		}
		h, first := Assess(storetest.State(t, changes...), s.Evidence, now), ""
		if len(h.GetProblems()) > 0 {
			first = h.GetProblems()[0].GetMessage()
		}
		if h.GetHealthy() != tt.healthy || h.GetFailureTolerance() != tt.tolerance || !strings.HasPrefix(first, tt.first) || (first == "") != (tt.first == "") {
			t.Errorf("healthy %t, tolerance %d, %q; want %t, %d, %q", h.GetHealthy(), h.GetFailureTolerance(), first, tt.healthy, tt.tolerance, tt.first)
		}
	}
}
