package schedules

import (
	"context"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
)

// TestCallsDuringAnOutage checks the outcome of individual calls during specific faults.
func TestCallsDuringAnOutage(t *testing.T) {
	withTrial(t, cluster.Config{Managers: 3}, func(tr *trial) {
		r := rand.New(rand.NewPCG(1, 0))
		for _, scenario := range []func(*trial){deposedLeaderServesNoStaleReads, callMovesToTheNewLeader, staleReadsNeedNoQuorum, unknownOutcomeIsSafeToRetry} {
			scenario(tr)
			tr.repair(tr.nodes...)
			if err := tr.clients.write(tr.ctx, r, operation{object: register, verb: write}); err != nil {
				tr.T().Fatal(err)
			}
			if err := tr.await(tr.replicated); err != nil {
				tr.T().Fatal(err)
			}
		}
	})
}

// restartCounter restarts the service "counter" through one node, without retries.
func (tr *trial) restartCounter(n *cluster.Node) error {
	_, err := controlpb.NewServiceServiceClient(tr.On(n)).ControlRollout(call.WithRequestID(tr.ctx, id.New()),
		&controlpb.ControlRolloutRequest{Service: counter, Action: controlpb.ControlRolloutRequest_ACTION_RESTART})
	return err
}

// This scenario stalls the leader's disk during a write, and then isolates the leader. That node acts as the leader for
// a while, but must reject reads and writes.
func deposedLeaderServesNoStaleReads(tr *trial) {
	old := tr.Leader()
	stall(step{node: old})
	tr.clients.calls.Go(func() { _ = tr.restartCounter(old) })
	time.Sleep(10 * time.Millisecond)
	tr.Isolate(old)
	tr.clients.calls.Go(func() {
		_, err := controlpb.NewServiceServiceClient(tr.On(old)).RemoveService(tr.ctx, &controlpb.RemoveServiceRequest{Service: "new"})
		if !call.IsNoLeader(err) {
			tr.T().Errorf("write on the old leader: %v, want a no-leader error, not a result based on its stale state", err)
		}
	})
	if _, err := tr.clients.read(tr.ctx, old, counter); !call.IsNoLeader(err) {
		tr.T().Errorf("read on the old leader: %v, want a no-leader error", err)
	}
	tr.clients.calls.Wait()
}

func callMovesToTheNewLeader(tr *trial) {
	old := tr.Leader()
	follower := tr.Others(old)[0]
	if err := tr.restartCounter(follower); err != nil { // connects the follower to the leader
		tr.T().Fatal(err)
	}
	tr.Isolate(old)
	if err := tr.restartCounter(follower); err != nil {
		tr.T().Errorf("a call forwarded to the lost leader failed: %v", err)
	}
}

// muster runs a command with a timeout.
func (tr *trial) muster(n *cluster.Node, line string) cluster.Output {
	ctx, cancel := context.WithTimeout(tr.ctx, 4*time.Second)
	defer cancel()
	return n.Muster(ctx, strings.Fields(line)...)
}

func staleReadsNeedNoQuorum(tr *trial) {
	survivor := tr.Others(tr.Leader())[0]
	tr.Isolate(survivor)
	time.Sleep(2 * time.Second) // until the node detects the loss of the leader
	if got := tr.muster(survivor, "service ls"); got.Status == 0 || !strings.Contains(got.Err, "--stale") {
		tr.T().Errorf("service ls: %+v", got)
	}
	for line, want := range map[string]string{
		"node ls": "Unknown", "node inspect m1": "m1", "node ps m1": "NAME", "inspect counter": "counter",
		"service ls": "counter", "service inspect counter": "counter", "service ps counter": "NAME", "service history counter": "v1",
		"network ls": "ingress", "network inspect ingress": "ingress", "secret ls": "NAME", "stack ls": "NAME", "volume ls": "NAME",
	} {
		if got := tr.muster(survivor, line+" --stale"); got.Status != 0 || !strings.Contains(got.Out, want) {
			tr.T().Errorf("%s --stale: %+v", line, got)
		}
	}
	token := &controlpb.GetJoinTokenRequest{Role: clusterpb.NodeRole_NODE_ROLE_WORKER}
	if _, err := controlpb.NewClusterServiceClient(tr.On(survivor)).GetJoinToken(call.AcceptStale(tr.ctx), token); !call.IsNoLeader(err) {
		tr.T().Errorf("stale read of a join token: %v, want a no-leader error", err)
	}
}

// The write reaches every log, but only after its caller has given up.
func unknownOutcomeIsSafeToRetry(tr *trial) {
	for _, line := range []string{"service restart -d counter", "service update -d --force counter"} {
		leader, before := tr.Leader(), tr.Service(counter).GetVersion()
		for _, n := range tr.Others(leader) {
			stall(step{node: n})
		}
		first := tr.muster(leader, line)
		hint := regexp.MustCompile(`it is unknown whether .* (MUSTER_RETRY)=(\w+) `).FindStringSubmatch(first.Err)
		if hint == nil {
			tr.T().Fatalf("%s: %+v", line, first)
		}
		tr.repair(tr.nodes...)
		tr.Eventually("the write to be applied", func() bool { return tr.Service(counter).GetVersion() > before })
		applied := tr.Service(counter).GetVersion()
		tr.Environment = map[string]string{hint[1]: hint[2]}
		again := tr.muster(leader, line)
		tr.Environment = nil
		if tr.Service(counter).GetVersion() != applied || again.Status != 0 && !strings.Contains(again.Err, "nothing was repeated") {
			tr.T().Errorf("%s, repeated: %+v", line, again)
		}
	}
}
