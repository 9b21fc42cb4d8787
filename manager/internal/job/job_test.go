package job

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
)

var errFailed = errors.New("failed")

// scene is a runner on a fake clock, whose input is the volumes.
type scene struct {
	*testing.T
	*controltest.Store
	runner  *Runner
	began   time.Time
	deposed error

	mu     sync.Mutex
	starts []string
}

func (s *scene) VerifyLeader(context.Context) error { return s.deposed }

func inScene(t *testing.T, f func(*scene)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := &scene{T: t, Store: controltest.NewStore(), began: time.Now()}
		s.runner = NewRunner(s, slog.New(slog.DiscardHandler), state.KindVolume)
		f(s)
	})
}

func (s *scene) addVolume(name string) {
	if err := s.Propose(s.Context(), state.CreateVolume(&clusterpb.VolumeSpec{Name: name}, nil)); err != nil {
		s.Error(err)
	}
}

// work returns a job's function that records its start as NAME@SECONDS.
func (s *scene) work(name string, duration time.Duration, err error) func(context.Context) error {
	return func(ctx context.Context) error {
		s.mu.Lock()
		s.starts = append(s.starts, fmt.Sprint(name, "@", time.Since(s.began).Seconds()))
		s.mu.Unlock()
		wait.Sleep(ctx, duration)
		return err
	}
}

// expect leads for a term, and compares the starts of the jobs.
func (s *scene) expect(term time.Duration, want string, plan Plan) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), term)
	defer cancel()
	s.runner.Lead(ctx, plan)
	if got := strings.Join(s.starts, " "); got != want {
		s.Errorf("started %s, want %s", got, want)
	}
}

func TestQueuesRunOneJobAtATime(t *testing.T) {
	inScene(t, func(s *scene) {
		s.expect(100*time.Second, "second@0 other@20 first@70", func(*state.State) ([]Job, time.Duration) {
			return []Job{
				{Queue: "a", Due: s.began.Add(time.Second), Run: s.work("first", time.Hour, nil)},
				{Queue: "a", Run: s.work("second", 70*time.Second, nil)},
				{Queue: "b", Due: s.began.Add(20 * time.Second), Run: s.work("other", time.Hour, nil)},
			}, 0
		})
	})
}

func TestFailuresBackOff(t *testing.T) {
	for want, retry := range map[string]func() *wait.Backoff{
		"a@0 a@5 a@10":         func() *wait.Backoff { return nil },
		"a@0 a@1 a@3 a@7 a@11": func() *wait.Backoff { return wait.Exact(time.Second, 4*time.Second) },
	} {
		inScene(t, func(s *scene) {
			s.expect(12*time.Second, want, func(*state.State) ([]Job, time.Duration) {
				return []Job{{Retry: retry(), Run: s.work("a", 0, errFailed)}}, 0
			})
		})
	}
}

func TestVersionSucceedsOnce(t *testing.T) {
	inScene(t, func(s *scene) {
		time.AfterFunc(time.Hour, func() { s.addVolume("db") })
		s.expect(2*time.Hour, "false@0 true@3600", func(st *state.State) ([]Job, time.Duration) {
			_, exists := st.Volume("db")
			return []Job{{Version: fmt.Sprint(exists), Run: s.work(fmt.Sprint(exists), 0, nil)}}, 0
		})
	})
}

func TestPlanPollsOnlyOnRequest(t *testing.T) {
	for again, want := range map[time.Duration]int{0: 1, time.Second: 91, time.Hour: 1} {
		inScene(t, func(s *scene) {
			plans := 0
			s.expect(90*time.Second+time.Millisecond, "", func(*state.State) ([]Job, time.Duration) {
				plans++
				return nil, again
			})
			if plans != want {
				s.Errorf("%d plans with again=%s, want %d", plans, again, want)
			}
		})
	}
}

func TestWhileEndsWithTheChange(t *testing.T) {
	inScene(t, func(s *scene) {
		check := func(st *state.State) error {
			if _, exists := st.Volume("db"); exists {
				return errFailed
			}
			return nil
		}
		ctx, stop := s.runner.While(s.Context(), check)
		defer stop()
		for _, tt := range []struct {
			volume string
			want   error
		}{{"other", nil}, {"db", errFailed}} {
			s.addVolume(tt.volume)
			synctest.Wait()
			if got := context.Cause(ctx); !errors.Is(got, tt.want) {
				s.Errorf("after volume %s: %v, want %v", tt.volume, got, tt.want)
			}
		}
		if late, _ := s.runner.While(s.Context(), check); late.Err() == nil {
			s.Error("the first check was not immediate")
		}
	})
}

func TestFailedAcquireKeepsNothing(t *testing.T) {
	inScene(t, func(s *scene) {
		slots := NewLimit()
		acquire := func(keys ...string) error {
			ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
			defer cancel()
			_, err := s.runner.Acquire(ctx, slots, keys...)
			return err
		}
		s.deposed = errFailed
		if err := acquire("b"); !errors.Is(err, errFailed) {
			s.Errorf("a deposed leader: %v", err)
		}
		s.deposed = nil
		for i, keys := range []string{"b", "a b", "a", "c", "d", "e"} {
			if err, blocked := acquire(strings.Fields(keys)...), i == 1 || i > MaxRunning; (err != nil) != blocked {
				s.Errorf("keys %s: %v", keys, err)
			}
		}
	})
}
