package schedules

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// shortTerms makes each new leader transfer leadership within a few milliseconds, while its control loops are
// still starting. Meanwhile, every node repeatedly opens sessions with every manager. shortTerms returns the number of
// terms that it ended.
func shortTerms(s step) (ended int) {
	const terms, limit = 8, 200 * time.Millisecond
	isLeader := func(n *cluster.Node) bool { return n.Faults.Leads() }
	for start := time.Now(); !slices.ContainsFunc(s.nodes, isLeader) && time.Since(start) < 2*time.Second; {
		time.Sleep(10 * time.Millisecond) // the previous fault may have caused an election
	}
	ctx, cancel := context.WithTimeout(s.ctx, limit)
	var sessions sync.WaitGroup
	defer sessions.Wait()
	defer cancel()
	for _, to := range s.Managers() {
		to.Faults.Set(func(c *cluster.Condition) { c.StartDelay = 15 * time.Millisecond })
		for _, from := range s.nodes {
			if s.Up(from) {
				sessions.Go(func() { s.openSessions(ctx, from, to) })
			}
		}
	}
	for ; ended < terms && ctx.Err() == nil; time.Sleep(100 * time.Microsecond) {
		if i := slices.IndexFunc(s.nodes, isLeader); i >= 0 {
			time.Sleep(upTo(s.rand, 8*time.Millisecond))
			if s.nodes[i].Faults.HandOver(ctx) {
				ended++
			}
		}
	}
	return ended
}

// openSessions registers a node with a manager as its daemon does, but without a back-off.
func (tr *trial) openSessions(ctx context.Context, from, to *cluster.Node) {
	credentials, err := from.Credentials()
	if err != nil {
		return // the node is replacing its credentials
	}
	conn, err := from.Connect(to, credentials)
	if err != nil {
		tr.T().Error(err)
		return
	}
	defer conn.Close()
	for ; ctx.Err() == nil; time.Sleep(2 * time.Millisecond) {
		n, _ := tr.State().Node(from.ID)
		stream, err := dispatchpb.NewDispatcherServiceClient(conn).Session(ctx)
		if err == nil {
			err = stream.Send(&dispatchpb.SessionRequest{Kind: &dispatchpb.SessionRequest_Register{Register: &dispatchpb.Register{
				Description: n.GetDescription(), Images: n.GetImages(), Volumes: n.GetVolumes(), Instance: n.GetStatus().GetInstance(),
			}}})
		}
		for err == nil {
			_, err = stream.Recv()
		}
	}
}

// TestShortTerms checks that no manager crashes and no task is replaced.
func TestShortTerms(t *testing.T) {
	withTrial(t, cluster.Config{Managers: 3, Workers: 1}, func(tr *trial) {
		t, r := tr.T(), rand.New(rand.NewPCG(1, 0))
		tr.CreateService(workload, 4)
		tr.Eventually("four tasks", func() bool { return len(tr.Serving(workload)) == 4 })
		start, ended := time.Now(), 0
		for range 3 {
			ended += shortTerms(step{trial: tr, rand: r})
		}
		if took := time.Since(start); ended < 16 || took > time.Duration(ended)*20*time.Millisecond {
			t.Errorf("%d terms in %v, want at least 16, averaging at most 20ms", ended, took)
		}
		time.Sleep(10 * time.Second)
		if err := errors.Join(tr.await(tr.converged), tr.Invariants.Check()); err != nil {
			t.Error(err)
		}
		if n := len(tr.Tasks(workload)); n != 4 {
			t.Errorf("%d tasks were replaced", n-4)
		}
	})
}
