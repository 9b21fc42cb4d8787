package once_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/manager/api/apitest"
	"github.com/muster/muster/manager/api/once"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// addLabel returns a change that adds a label to the node.
func addLabel(st *state.State, label string) *raftpb.Change {
	n, _ := st.Node("n1")
	spec := proto.CloneOf(n.GetSpec())
	if spec.Labels == nil {
		spec.Labels = map[string]string{}
	}
	spec.Labels[label] = "x"
	return state.PutNode(&raftpb.PutNode{Id: "n1", Version: n.GetVersion(), Spec: spec})
}

func concurrentWrite(i int) func(*state.State) *raftpb.Change {
	return func(st *state.State) *raftpb.Change { return addLabel(st, fmt.Sprint("other", i)) }
}

func newStore(t *testing.T, races int) *apitest.Store {
	t.Helper()
	s := apitest.New(t, state.PutNode(&raftpb.PutNode{Id: "n1", Spec: &clusterpb.NodeSpec{}}))
	for i := range races {
		s.Races = append(s.Races, concurrentWrite(i))
	}
	return s
}

// write returns a Write that adds a label, counts its Decide calls and responds with the number of
// labels.
func write(pinned bool, decided *int) once.Write[int] {
	return once.Write[int]{
		Pinned: pinned,
		Decide: func(st *state.State) (*raftpb.Change, error) {
			*decided++
			return addLabel(st, "ours"), nil
		},
		Answer: func(st *state.State, id string) (int, error) {
			n, ok := st.Node(id)
			if !ok {
				return 0, fmt.Errorf("node %s is gone: %w", id, errdefs.ErrNotFound)
			}
			return len(n.GetSpec().GetLabels()), nil
		},
	}
}

func TestRetryOnConflict(t *testing.T) {
	tests := map[string]struct {
		races  int
		pinned bool
		want   int // labels; 0 when rejected
		tries  int
	}{
		"no conflict":               {0, false, 1, 1},
		"one conflict":              {1, false, 2, 2},
		"conflicts at the limit":    {10, false, 11, 11},
		"conflicts above the limit": {11, false, 0, 11},
		"pinned without conflict":   {0, true, 1, 1},
		"pinned with conflict":      {1, true, 0, 1},
		"endless conflicts":         {1000, false, 0, 11},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			s, decided := newStore(t, tt.races), 0
			got, err := write(tt.pinned, &decided).Do(apitest.Request(t, "r1"), s)
			if got != tt.want || (tt.want == 0) != errdefs.IsConflict(err) || decided != tt.tries {
				t.Errorf("got %d, %v after %d tries; want %d after %d", got, err, decided, tt.want, tt.tries)
			}
		})
	}
}

// TestRetryOfSuccessfulRequest checks that a retry of a successful request returns the object and changes
// nothing.
func TestRetryOfSuccessfulRequest(t *testing.T) {
	for _, races := range []int{0, 1, 5} {
		t.Run(fmt.Sprintf("after %d races", races), func(t *testing.T) {
			s, decided := newStore(t, races), 0
			w := write(false, &decided)
			first, err := w.Do(apitest.Request(t, "r1"), s)
			if err != nil {
				t.Fatal(err)
			}
			version, tries := s.State().Index, decided
			again, err := w.Do(apitest.Request(t, "r1"), s)
			if err != nil || again != first || decided != tries || s.State().Index != version {
				t.Errorf("first result %d, retry error %v, retry result %d, %d extra decisions; want the same result and none", first, err, again, decided-tries)
			}
			if _, err := w.Do(apitest.Request(t, "r2"), s); err != nil || decided != tries+1 {
				t.Errorf("a different request: %v, %d extra decisions; want nil and 1", err, decided-tries)
			}
		})
	}
}

// TestRetryAfterLostResponse checks that a retry after a lost response returns the original result, regardless of
// which attempt produced that result.
func TestRetryAfterLostResponse(t *testing.T) {
	for _, races := range []int{0, 3} {
		s, decided := newStore(t, races), 0
		s.Lost = append(make([]error, 0), conflictsThenLostResponse(races)...)
		w := write(false, &decided)
		if _, err := w.Do(apitest.Request(t, "r1"), s); !errdefs.IsUnavailable(err) {
			t.Fatalf("after %d races: %v, want an unavailable error for the lost response", races, err)
		}
		tries := decided
		if got, err := w.Do(apitest.Request(t, "r1"), s); err != nil || got != races+1 || decided != tries {
			t.Errorf("after %d races: retry returned %d, %v with %d extra decisions", races, got, err, decided-tries)
		}
	}
}

// conflictsThenLostResponse returns n conflicts followed by a lost response.
func conflictsThenLostResponse(n int) (errs []error) {
	for range n {
		errs = append(errs, fmt.Errorf("overtaken: %w", errdefs.ErrConflict))
	}
	return append(errs, fmt.Errorf("no leader: %w", errdefs.ErrUnavailable))
}

// TestRetryOfRejectedRequest checks that a retry of a rejected request returns the same error kind and
// text.
func TestRetryOfRejectedRequest(t *testing.T) {
	create := func(name string) once.Write[string] {
		return once.Write[string]{
			Decide: func(*state.State) (*raftpb.Change, error) {
				spec := &clusterpb.ServiceSpec{Name: name, Task: &clusterpb.TaskSpec{}}
				return state.PutService(&raftpb.PutService{Id: "s-" + name, Spec: spec, Version: 7}), nil // a version of a nonexistent service
			},
			Answer: once.ID,
		}
	}
	conflicting := func(s *apitest.Store) once.Write[string] {
		old := addLabel(s.State(), "old")
		s.Commit(concurrentWrite(0)(s.State()))
		return once.Write[string]{Pinned: true, Decide: func(*state.State) (*raftpb.Change, error) { return old, nil }, Answer: once.ID}
	}
	s := newStore(t, 0)
	for name, w := range map[string]once.Write[string]{"gone": create("web"), "overtaken": conflicting(s)} {
		t.Run(name, func(t *testing.T) {
			ctx := apitest.Request(t, name)
			_, first := w.Do(ctx, s)
			proposals := s.Proposals
			s.Commit(concurrentWrite(1)(s.State())) // the state advances
			_, again := w.Do(ctx, s)
			if first == nil || again == nil || first.Error() != again.Error() || s.Proposals != proposals {
				t.Fatalf("first %v, then %v", first, again)
			}
			if errdefs.IsNotFound(first) != errdefs.IsNotFound(again) || errdefs.IsConflict(first) != errdefs.IsConflict(again) {
				t.Errorf("%v lost its error kind", again)
			}
		})
	}
}

// TestHandlerErrorIsNotStored checks that nothing is proposed or stored when the handler rejects a
// request.
func TestHandlerErrorIsNotStored(t *testing.T) {
	s, handlerErr := newStore(t, 0), errors.New("no")
	w := once.Write[string]{Decide: func(*state.State) (*raftpb.Change, error) { return nil, handlerErr }, Answer: once.ID}
	if _, err := w.Do(apitest.Request(t, "r1"), s); !errors.Is(err, handlerErr) || s.Proposals != 0 {
		t.Errorf("got %v after %d proposals", err, s.Proposals)
	}
	// A conflict that the handler itself returns is not a lost race. The write is not retried, because a retry would
	// return the same error.
	calls := 0
	w.Decide = func(*state.State) (*raftpb.Change, error) { calls++; return nil, errdefs.ErrConflict }
	if _, err := w.Do(t.Context(), s); !errdefs.IsConflict(err) || calls != 1 {
		t.Errorf("got %v after %d calls", err, calls)
	}
}

// TestWithoutRequestID checks that each call without a request ID is a separate request.
func TestWithoutRequestID(t *testing.T) {
	s, decided := newStore(t, 0), 0
	for range 2 {
		if _, err := write(false, &decided).Do(t.Context(), s); err != nil {
			t.Fatal(err)
		}
	}
	if decided != 2 {
		t.Errorf("decided %d times, want 2", decided)
	}
}

func TestCheckVersion(t *testing.T) {
	for seen, ok := range map[uint64]bool{0: true, 5: true, 4: false, 6: false} {
		err := once.CheckVersion("service web", 5, seen)
		if ok != (err == nil) || !ok && (!errdefs.IsConflict(err) ||
			err.Error() != fmt.Sprintf("service web is at version 5, not %d: it has changed since; inspect it again: conflict", seen)) {
			t.Errorf("version %d: %v", seen, err)
		}
	}
}

// TestBefore checks that Before runs for each change that is decided but not yet committed, and
// that its error is returned to the caller.
func TestBefore(t *testing.T) {
	s, decided, done := newStore(t, 1), 0, 0
	var fails error
	w := write(false, &decided)
	w.Before = func(_ context.Context, st *state.State, c *raftpb.Change) error {
		if n, ok := st.Node(c.GetPutNode().GetId()); !ok || n.GetVersion() != c.GetPutNode().GetVersion() {
			t.Error("the hook received a different state from the one the change was based on")
		}
		done++
		return fails
	}
	fails = errdefs.ErrFailedPrecondition
	if _, err := w.Do(apitest.Request(t, "r1"), s); !errdefs.IsFailedPrecondition(err) || s.Proposals != 0 {
		t.Errorf("with a failing hook: %v, %d proposals; want a failed precondition and 0", err, s.Proposals)
	}
	fails = nil
	for range 2 { // the second is a retry
		if _, err := w.Do(apitest.Request(t, "r1"), s); err != nil {
			t.Fatal(err)
		}
	}
	if done != 3 {
		t.Errorf("the hook ran %d times, want once for the failure and once for each of two attempts", done)
	}
	w.Decide = func(*state.State) (*raftpb.Change, error) { return nil, errdefs.ErrNotFound }
	if _, err := w.Do(apitest.Request(t, "r2"), s); !errdefs.IsNotFound(err) || done != 3 {
		t.Errorf("rejected request: %v, the hook ran %d times; want not found and 3", err, done)
	}
}

// TestReusedID covers both a stored request and a request that is applied concurrently.
func TestReusedID(t *testing.T) {
	for _, concurrent := range []bool{false, true} {
		s, decided := newStore(t, 0), 0
		other := func(ctx context.Context, st *state.State, _ *raftpb.Change) error {
			_, err := s.ProposeRequest(ctx, state.Request{ID: "r1", Of: "another method"}, addLabel(st, "other"))
			return err
		}
		w := write(false, &decided)
		if concurrent {
			w.Before = other
		} else if err := other(t.Context(), s.State(), nil); err != nil {
			t.Fatal(err)
		}
		// Older clients look for the ID in the message.
		_, err := w.Do(apitest.Request(t, "r1"), s)
		if !errdefs.IsInvalidArgument(err) || call.ReasonOf(err) != call.ReasonRequestIDReused || !strings.Contains(err.Error(), "r1") {
			t.Errorf("concurrent=%t: got %v with reason %q", concurrent, err, call.ReasonOf(err))
		}
	}
}
