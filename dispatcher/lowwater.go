package dispatcher

import (
	"context"
	"time"

	"github.com/muster/muster/dispatcher/lease"
	"github.com/muster/muster/internal/dispatch/clustersize"
	"github.com/muster/muster/internal/wait"
)

// lowWaterLoop raises the low-water mark. Each round visits every node, and every acknowledgment causes a round, so the
// loop pauses in proportion to the number of nodes.
func (t *term) lowWaterLoop(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-t.nodes.lowWaterDue:
		}
		t.nodes.raiseLowWaterMark()
		wait.Sleep(ctx, clustersize.UpdateWindow(t.nodes.len())/10)
	}
}

// raiseLowWaterMark computes the low-water mark and wakes the sessions whose tasks wait for it. The mark never
// decreases within a term, even if a node that is behind reconnects later. Lowering the mark would not help, because
// workers may already have acted on the higher mark.
func (r *sessionTable) raiseLowWaterMark() {
	r.mu.Lock()
	defer r.mu.Unlock()
	mark := r.leases.LowWaterMark(r.planned, time.Now(), func(id string) (uint64, bool) {
		if s := r.byNode[id]; s != nil {
			return s.at(r.planned)
		}
		return 0, false
	})
	if mark <= r.lowWater {
		return
	}
	r.lowWater = mark
	close(r.risen)
	r.risen = make(chan struct{})
	for _, s := range r.byNode {
		s.mu.Lock()
		isDue := lease.Owes(s.awaited, s.lowWaterSent, mark)
		s.due.lowWater = s.due.lowWater || isDue
		s.mu.Unlock()
		if isDue {
			s.update.Notify()
		}
	}
}

// currentLowWaterMark returns the low-water mark and a channel that is closed when it rises.
func (r *sessionTable) currentLowWaterMark() (mark uint64, risen <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.lowWater, r.risen
}

// LowWaterMark returns the highest state index that every live node has programmed into its kernel, and a channel that
// is closed when the mark rises. While another manager is the leader, the mark is 0 and does not rise.
func (s *Server) LowWaterMark() (mark uint64, risen <-chan struct{}) {
	if t := s.leading(); t != nil {
		return t.nodes.currentLowWaterMark()
	}
	return 0, nil
}

// at returns the index that the node's kernel is known to have applied. If the node has acknowledged all assignments
// and none are pending, the result is the given index. The caller must therefore first notify the session of all
// relevant changes up to that index. The second result is false until the node has sent an acknowledgment in this
// session.
func (s *session) at(index uint64) (uint64, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.due.tasks && !s.due.shared && !s.working && s.sent > 0 && s.acked >= s.sent {
		return index, true
	}
	return s.acked, s.acked > 0
}
