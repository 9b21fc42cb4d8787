package containerd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/worker/executor"
)

const (
	// canaryID looks like a part of an unknown task, so the worker removes a test container that a killed daemon has left.
	canaryID = "canary" + pauseSuffix
	// slowStart is how long a step of a start may take before it triggers a test. canaryTimeout limits the test.
	slowStart, canaryTimeout = 10 * time.Second, 20 * time.Second
	// canaryRetry is the delay after a failed test, and canaryPause the delay after a successful one.
	canaryRetry, canaryPause = 3 * time.Second, 20 * time.Second
)

// Canary distinguishes a node that cannot start any container from a container that cannot start anywhere. After a
// start has failed or hung, it starts a test container that depends on no image and no spec, until that succeeds.
type Canary struct {
	due     wait.Signal
	started atomic.Uint64 // the number of successful starts of other containers
	failure atomic.Pointer[error]
}

// NewCanary returns a canary that a node's executors share.
func NewCanary() *Canary { return &Canary{due: wait.NewSignal()} }

// observe watches one step of a container's start, until done is called. c may be nil.
func (c *Canary) observe(ctx context.Context, isLast bool) (done func(error)) {
	if c == nil {
		return func(error) {}
	}
	slow := time.AfterFunc(slowStart, c.due.Notify)
	return func(err error) {
		slow.Stop()
		text := fmt.Sprint(err) // a missing runtime has the same kind of error as a wrong command
		isCommand := errors.Is(err, executor.ErrCommand) && !strings.Contains(text, `runc"`) && !strings.Contains(text, `crun"`)
		if err != nil && ctx.Err() == nil && !errdefs.IsAlreadyExists(err) && !isCommand {
			c.due.Notify()
		} else if err == nil && isLast {
			c.started.Add(1)
		}
	}
}

// Trouble returns the failure of the test container, or nil.
func (c *Canary) Trouble(context.Context) error {
	if err := c.failure.Load(); err != nil {
		return fmt.Errorf("containers do not start on this node, for an unknown reason; a minimal test container fails too: %w", *err)
	}
	return nil
}

// Run runs the tests until ctx is done. They are suspended while isExplained reports that the cause is known.
func (c *Canary) Run(ctx context.Context, x *Executor, isExplained func() bool) {
	c.run(ctx, func() error { return conclusive(testStart(ctx, x), x.cfg.Init, readFile("/proc/loadavg")) }, func() bool { return x.cfg.Init == "" || isExplained() })
}

// conclusive drops the failures of a test that are not the node's: those of its own program, and a hang under high load.
func conclusive(err error, program, loadavg string) error {
	var load float64
	_, _ = fmt.Sscan(loadavg, &load)
	if text := fmt.Sprint(err); strings.Contains(text, pausePath) || strings.Contains(text, program) || errors.Is(err, errCanaryHung) && load > 2*float64(runtime.NumCPU()) {
		return nil
	}
	return err
}

func (c *Canary) run(ctx context.Context, test func() error, isExplained func() bool) {
	for failedBefore := false; ; {
		select {
		case <-ctx.Done():
			return
		case <-c.due:
		}
		started, skipped, delay := c.started.Load(), isExplained(), canaryRetry
		var err error
		if !skipped {
			err = test()
		}
		switch {
		case skipped, errdefs.IsUnavailable(err): // containerd has its own check
			failedBefore = false
			c.failure.Store(nil)
			c.due.Notify()
		case err == nil, c.started.Load() != started: // a host on which other containers start is only slow
			failedBefore, delay = false, canaryPause
			c.failure.Store(nil)
		default:
			if failedBefore || errors.Is(err, errCanaryHung) {
				c.failure.CompareAndSwap(nil, &err) // the first error stays, because each new text is a raft write
			}
			failedBefore = true
			c.due.Notify()
		}
		wait.Sleep(ctx, delay)
	}
}

var errCanaryHung = fmt.Errorf("its start hangs for more than %s", canaryTimeout)

// testStart creates a snapshot and a pause container, starts the container, and removes both.
func testStart(ctx context.Context, x *Executor) error {
	ctx = x.inNamespace(ctx)
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), deleteTimeout)
		defer cancel()
		_ = x.deleteContainer(ctx, canaryID) // the next test retries
	}()
	limited, cancel := context.WithTimeoutCause(ctx, canaryTimeout, errCanaryHung)
	defer cancel()
	// The steps run in this order. After an error, the later ones fail or are undone.
	err := cmp.Or(x.deleteContainer(limited, canaryID), x.snapshot(limited, canaryID, "", nil), createPause(limited, x, canaryID, &clusterpb.Task{}))
	if _, errRun := x.run(limited, canaryID); cmp.Or(err, errRun) != nil {
		return cmp.Or(context.Cause(limited), shortenError(toErrdefs(cmp.Or(err, errRun))))
	}
	return nil
}
