package agent

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/muster/muster/internal/wait"
)

// retryMin and retryMax limit the interval between rounds over all managers, before a jitter of 50%. A new leader waits
// two lease periods (6 s) before it considers a silent node lost. With these limits, the node tries every manager twice
// in that time, no matter which of them are unreachable.
const retryMin, retryMax = 100 * time.Millisecond, 2 * time.Second

// promptRetries is the number of failed rounds that a node of a large cluster retries at the usual interval, so that a
// brief failure does not make the node's lease expire. Each later round gets an additional random delay (see
// retryWindow), because the managers may be overloaded with handshakes.
const promptRetries = 2

// Run keeps a session open until ctx is done, and then returns nil. If the node has ever had a session, Run sends a
// Goodbye before it returns. It waits, with a timeout, until a manager has recorded the Goodbye.
func Run(ctx context.Context, cfg Config) error {
	t := newApplier(cfg.Handler)
	var wg sync.WaitGroup
	wg.Go(func() { t.run(ctx) })
	defer wg.Wait()
	retry := wait.Jittered(retryMin, retryMax).WithFactor(2)
	f := &finder{cfg: cfg, applier: t, lastLogged: make(map[string]string)}
	defer f.idle.clear()
	known, failures := cfg.Registered, 0
	for ctx.Err() == nil {
		start := time.Now()
		ok, err := f.round(ctx)
		known = known || ok
		if ctx.Err() != nil && err == nil {
			return nil // the Goodbye was recorded
		}
		least := retryMin
		if ok {
			retry.Reset()
			start, failures = time.Now(), 0
		} else if failures++; failures > promptRetries && f.cfg.slack > 0 {
			least += rand.N(f.retryWindow()) //nolint:gosec // load balancing, not security-sensitive
		}
		select {
		case <-ctx.Done():
		case <-cfg.Superseded:
			retry.Reset()
		case <-time.After(max(least, retry.Next()-time.Since(start))):
		}
	}
	if known {
		disconnect(ctx, f)
	}
	return nil
}

const (
	// disconnectTimeout limits how long a stopping daemon searches for a manager to record its Goodbye.
	disconnectTimeout = 2 * time.Second
	// electionTimeout replaces disconnectTimeout once a manager has responded with a redirect. It exceeds lease.Outage,
	// so the Goodbye gets through after an election that is shorter than lease.Outage. If the election takes longer, no
	// Goodbye is needed, because the new leader assumes that a silent node has stopped on purpose.
	electionTimeout = 5 * time.Second
)

// disconnect sends the Goodbye to the current leader. It is needed when the session's manager has
// stepped down, stopped responding or died. Without a recorded Goodbye, the node would be
// considered lost.
func disconnect(ctx context.Context, f *finder) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	start, giveUp := time.Now(), time.AfterFunc(disconnectTimeout, cancel)
	defer giveUp.Stop()
	removed := false
	f.cfg.leaving, f.cfg.slack = true, 0 // there is no time to wait for a manager that may be dead
	f.cfg.Refused = func(error) { removed = true; cancel() }
	f.redirected = func() { giveUp.Reset(electionTimeout - time.Since(start)) }
	for ctx.Err() == nil {
		if _, err := f.round(ctx); err == nil || removed {
			return
		}
		wait.Sleep(ctx, retryMin)
	}
	f.cfg.Log.Warn("no manager recorded this daemon's shutdown: the node may be marked down", "within", time.Since(start).Round(time.Second))
}

// order returns the managers to try: the local one first, then the others shuffled. The argument "silent" names a
// manager that did not respond earlier. That manager comes last, because waiting for it would delay the node's session
// with another manager.
func order(local, silent string, managers []string) []string {
	others := slices.Clone(managers)
	rand.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	if i := slices.Index(others, silent); i >= 0 {
		others = append(slices.Delete(others, i, i+1), silent)
	}
	if local == "" {
		return others
	}
	others = slices.DeleteFunc(others, func(a string) bool { return a == local })
	return append([]string{local}, others...)
}
