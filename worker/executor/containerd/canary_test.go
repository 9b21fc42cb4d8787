package containerd

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestCanaryFollowsTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var broken, explained atomic.Bool
		var tests atomic.Int32
		c := NewCanary()
		go c.run(ctx, func() error {
			if tests.Add(1); broken.Load() {
				return errors.New("no runc")
			}
			return nil
		}, explained.Load)
		expect := func(stage string, failing bool) {
			t.Helper()
			time.Sleep(time.Minute)
			if err := c.Trouble(ctx); (err != nil) != failing {
				t.Errorf("%s: %v", stage, err)
			}
		}
		c.observe(ctx, true)(nil)
		expect("a successful start", false)
		c.observe(ctx, true)(errors.New("no such command"))
		expect("a wrong command", false)
		if n := tests.Load(); n != 1 {
			t.Errorf("%d tests, want 1", n)
		}
		broken.Store(true)
		c.observe(ctx, true)
		expect("a start that hangs", true)
		explained.Store(true)
		expect("a known cause", false)
		explained.Store(false)
		expect("the known cause has ended", true)
		broken.Store(false)
		expect("a repair without another start", false)
	})
}

func TestCanaryIgnoresFailuresThatAreNotTheNodes(t *testing.T) {
	for _, tt := range []struct {
		err    error
		load   string
		counts bool
	}{
		{errors.New("read-only file system"), "9999 0 0", true},
		{errCanaryHung, "0.5 0 0", true},
		{errCanaryHung, "9999 0 0", false},
		{errors.New(`exec: "/pause": permission denied`), "0", false},
		{errors.New("stat /bin/muster-init: no such file or directory"), "0", false},
	} {
		if got := conclusive(tt.err, "/bin/muster-init", tt.load); (got != nil) != tt.counts {
			t.Errorf("%v with the load %s: %v", tt.err, tt.load, got)
		}
	}
	for text, tests := range map[string]bool{`exec: "nosuch": not found`: false, `exec: "runc": not found`: true} {
		c := NewCanary()
		if c.observe(t.Context(), true)(shortenError(errors.New(text))); (len(c.due) > 0) != tests {
			t.Errorf("%s: a test is due: %t", text, !tests)
		}
	}
}

func TestCanarySkipsAnIDWithALeftoverBundle(t *testing.T) {
	var n canaryID
	var tried []string
	errBroken := errors.New("runc is broken")
	test := func(id string) error {
		tried = append(tried, id)
		if id == tried[0] {
			return errors.New("mkdir /run/" + id + ": file exists")
		}
		return errBroken
	}
	for range 2 {
		if err := n.use(test); !errors.Is(err, errBroken) {
			t.Errorf("got %v, want the failure with a usable ID", err)
		}
	}
	if len(tried) != 3 || tried[1] != tried[2] {
		t.Errorf("tried %q, want one skipped ID, and then the same ID twice", tried)
	}
}
