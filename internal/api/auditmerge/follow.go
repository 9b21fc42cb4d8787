package auditmerge

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/audit"
	auditpb "github.com/muster/muster/proto/audit/v1"
)

const (
	// listPeriod is how often Follow refreshes the list of managers.
	listPeriod = 10 * time.Second
	// untilGrace is how long to wait after Request.Until for records that are still in flight.
	untilGrace = time.Second
)

// batch is the result of one request in follow mode.
type batch struct {
	records  []*auditpb.Record
	warnings []string
	denied   error
}

// Follow shows new records as they arrive, starting where [Merger.Read] stopped. It returns when Request.Until is
// reached or the user loses read permission. After a node is disconnected, reading resumes from its
// last position.
func (m *Merger) Follow(ctx context.Context) error {
	var end <-chan time.Time
	if until := m.Request.GetUntil(); until != nil {
		end = time.After(time.Until(until.AsTime()) + untilGrace)
	}
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	arrived, stops := make(chan batch), make(map[string]context.CancelFunc)
	start := func(s *source) {
		ctx, stop := context.WithCancel(ctx)
		stops[s.id] = stop
		running.Go(func() { s.follow(ctx, m.Client, arrived) })
	}
	for _, s := range m.sources {
		start(s)
	}
	for list := time.Tick(listPeriod); ; {
		select {
		case n := <-arrived:
			if err := m.handleBatch(n); err != nil {
				return err
			}
		case <-list:
			m.relist(ctx, stops, start)
		case <-end:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (m *Merger) handleBatch(n batch) error {
	for _, w := range n.warnings {
		m.Warn(w)
	}
	for _, r := range n.records {
		if m.isNew(r) {
			if err := m.Show(r); err != nil {
				return err
			}
		}
	}
	return n.denied
}

// relist starts following new managers and stops following removed ones.
func (m *Merger) relist(ctx context.Context, stops map[string]context.CancelFunc, start func(*source)) {
	nodes, err := m.nodes(ctx)
	if err != nil {
		return // no warning is needed here: the reader of each node's log reports its own failures
	}
	for nodeID, stop := range stops {
		if _, listed := nodes.GetNames()[nodeID]; !listed {
			stop()
			delete(stops, nodeID)
		}
	}
	for nodeID, name := range nodes.GetNames() {
		if stops[nodeID] == nil {
			start(m.newSource(nodeID, name))
		}
	}
}

// follow sends the node's new records until ctx is done. It warns once per problem.
func (s *source) follow(ctx context.Context, client auditpb.AuditServiceClient, to chan<- batch) {
	delays := wait.Jittered(500*time.Millisecond, 5*time.Second)
	for s.request.Wait = true; ; {
		previous, failed := s.warnings(), s.err != nil
		if s.fetch(ctx, client); ctx.Err() != nil {
			return
		}
		n := batch{records: s.page.GetRecords()}
		switch {
		case audit.ResultOf(s.err) == audit.Denied:
			n.denied = s.err
		case s.err == nil || !failed:
			n.warnings = slices.DeleteFunc(s.warnings(), func(w string) bool { return slices.Contains(previous, w) })
		}
		pause := time.Duration(0)
		if s.err == nil {
			delays.Reset()
		} else {
			pause = delays.Next()
		}
		select {
		case to <- n:
		case <-ctx.Done():
		}
		wait.Sleep(ctx, pause)
	}
}
