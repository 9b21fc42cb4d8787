package images

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
)

// run is a unit of work that the test drives step by step.
type run struct {
	started int
	notify  func(Progress)
	end     chan error
	ctx     context.Context // the context passed to work
}

func newRun() *run { return &run{end: make(chan error)} }

func (r *run) work(ctx context.Context, notify func(Progress)) (*Image, error) {
	r.started++
	r.ctx, r.notify = ctx, notify
	select {
	case err := <-r.end:
		return &Image{Name: "web"}, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// caller is a client that requests an image.
type caller struct {
	received []string
	cancel   context.CancelFunc
	done     bool
	image    *Image
	err      error
}

// startCaller starts a caller and returns once it is blocked.
func startCaller(t *testing.T, wg *sync.WaitGroup, f *flights, key string, r *run) *caller {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	c := &caller{cancel: cancel}
	wg.Go(func() {
		c.image, c.err = f.do(ctx, flightKey{image: key}, func(p Progress) { c.received = append(c.received, p.Stage) }, r.work)
		c.done = true
	})
	synctest.Wait()
	return c
}

func withFlights(t *testing.T, test func(call func(key string, r *run) *caller)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		var f flights
		var wg sync.WaitGroup
		test(func(key string, r *run) *caller { return startCaller(t, &wg, &f, key, r) })
		wg.Wait()
		if len(f.running) > 0 {
			t.Errorf("runs %v are left", f.running)
		}
	})
}

func TestCallersForOneImageShareTheWork(t *testing.T) {
	for name, failure := range map[string]error{"it comes": nil, "it fails": errors.New("no such image")} {
		t.Run(name, func(t *testing.T) {
			withFlights(t, func(call func(string, *run) *caller) {
				r, other := newRun(), newRun()
				callers := []*caller{call("web", r), call("web", r), call("web", r)}
				call("db", other)
				r.notify(Progress{Stage: "fetching"})
				r.end <- failure
				other.end <- nil
				synctest.Wait()
				if r.started != 1 || other.started != 1 {
					t.Errorf("the operation started %d times, the other operation %d times, want once each", r.started, other.started)
				}
				for i, c := range callers {
					if !c.done || !errors.Is(c.err, failure) || len(c.received) != 1 {
						t.Errorf("caller %d: done %t with %v, progress %v", i, c.done, c.err, c.received)
					}
				}
				next := newRun() // earlier results are not cached
				call("web", next)
				next.end <- nil
				if next.started != 1 {
					t.Error("a later caller got an earlier caller's result")
				}
			})
		})
	}
}

func TestWorkContinuesWhileACallerWaits(t *testing.T) {
	withFlights(t, func(call func(string, *run) *caller) {
		r := newRun()
		first, second := call("web", r), call("web", r)
		first.cancel()
		synctest.Wait()
		if !first.done || !errors.Is(first.err, context.Canceled) || r.ctx.Err() != nil {
			t.Errorf("canceled caller: done %t with %v; operation context: %v", first.done, first.err, r.ctx.Err())
		}
		r.end <- nil
		synctest.Wait()
		if second.err != nil || second.image == nil {
			t.Errorf("who waited got %v, %v", second.image, second.err)
		}
	})
}

// TestLateCallerReceivesCurrentProgress checks that a late caller receives the current progress. Even the caller that
// started the work can be late, because the work may report progress before that caller is registered.
func TestLateCallerReceivesCurrentProgress(t *testing.T) {
	withFlights(t, func(call func(string, *run) *caller) {
		r := newRun()
		first := call("web", r)
		r.notify(Progress{Stage: "resolving"})
		second := call("web", r)
		r.notify(Progress{Stage: "fetching"})
		r.end <- nil
		synctest.Wait()
		for i, c := range []*caller{first, second} {
			if !slices.Equal(c.received, []string{"resolving", "fetching"}) {
				t.Errorf("caller %d heard %v", i, c.received)
			}
		}
	})
}

// A canceled task must not keep reporting image progress.
func TestCanceledCallerReceivesNoProgress(t *testing.T) {
	withFlights(t, func(call func(string, *run) *caller) {
		r := newRun()
		first, second := call("web", r), call("web", r)
		r.notify(Progress{Stage: "resolving"})
		first.cancel()
		synctest.Wait()
		r.notify(Progress{Stage: "fetching"})
		r.end <- nil
		synctest.Wait()
		if len(first.received) != 1 || len(second.received) != 2 {
			t.Errorf("the canceled caller received %v, the waiting caller %v", first.received, second.received)
		}
	})
}

func TestWorkIsCanceledWithLastCaller(t *testing.T) {
	withFlights(t, func(call func(string, *run) *caller) {
		r := newRun()
		first, second := call("web", r), call("web", r)
		first.cancel()
		second.cancel()
		synctest.Wait()
		if !first.done || !second.done || r.ctx.Err() == nil {
			t.Errorf("done: %t and %t; operation context: %v", first.done, second.done, r.ctx.Err())
		}
		next := newRun() // must not join the canceled work
		c := call("web", next)
		next.end <- nil
		synctest.Wait()
		if next.started != 1 || c.err != nil {
			t.Errorf("begun %d times, %v", next.started, c.err)
		}
	})
}

// TestDifferentLoginsDoNotShareWork checks that a caller whose login is rejected does not get the image
// through another caller's login.
func TestDifferentLoginsDoNotShareWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f flights
		failed := errors.New("refused")
		errs := make(map[string]error)
		var mu sync.Mutex
		var wg sync.WaitGroup
		for _, auth := range []string{"ann", "bob"} {
			wg.Go(func() {
				_, err := f.do(t.Context(), flightKey{"web", auth}, func(Progress) {}, func(context.Context, func(Progress)) (*Image, error) {
					if auth == "bob" {
						return nil, failed
					}
					return &Image{}, nil
				})
				mu.Lock()
				defer mu.Unlock()
				errs[auth] = err
			})
		}
		wg.Wait()
		if errs["ann"] != nil || !errors.Is(errs["bob"], failed) {
			t.Errorf("%v, want only bob rejected", errs)
		}
	})
}

// TestConcurrentTransfersAreLimited checks the limit on concurrent transfers, and that a waiting caller
// can cancel.
func TestConcurrentTransfersAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := make(transferSlots, maxTransfers)
		var stages []string
		onProgress := func(p Progress) { stages = append(stages, p.Stage) }
		for range maxTransfers {
			if err := s.take(t.Context(), onProgress); err != nil {
				t.Fatal(err)
			}
		}
		if len(stages) > 0 {
			t.Errorf("reported %v although a slot was free", stages)
		}
		ctx, cancel := context.WithCancel(t.Context())
		waits := make(chan error, 1)
		go func() { waits <- s.take(ctx, onProgress) }()
		synctest.Wait()
		if len(waits) > 0 || len(stages) != 1 || stages[0] != "waiting" {
			t.Errorf("stages = %v, want a caller over the limit to wait", stages)
		}
		cancel()
		if err := <-waits; !errors.Is(err, context.Canceled) {
			t.Errorf("take = %v", err)
		}
		<-s
		if err := s.take(t.Context(), onProgress); err != nil {
			t.Errorf("take = %v after a slot was freed", err)
		}
	})
}
