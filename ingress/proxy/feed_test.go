package proxy

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/muster/muster/internal/sharded"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

func TestRestartedProxyGetsTheWholeTable(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.put(site(t, echo(t, "web")))
	n.stop()
	n.start()
	eventually(t, "the new process responds", func() bool {
		r := send(t.Context(), n.client(), "http://shop.test/", "")
		if r.code != 0 && r.body != "web /" {
			t.Fatalf("the new process responded with %+v", r)
		}
		return r.code != 0
	})
}

func TestHandoverDropsNoConnection(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.put(site(t, echo(t, "web")))
	var clients sync.WaitGroup
	var done atomic.Bool
	for range 4 {
		c := n.client()
		clients.Go(func() {
			for !done.Load() {
				if r := send(t.Context(), c, "http://shop.test/", "body", "Connection", "close"); r.code != http.StatusOK {
					t.Errorf("got %+v", r)
					return
				}
				time.Sleep(time.Millisecond)
			}
		})
	}
	eventually(t, "the old proxy serves", func() bool { return len(n.feed.Stats()) == 1 })
	stopOld := n.stop
	n.start()
	// Both proxies have this process's PID, so the new one is recognized by its empty statistics.
	eventually(t, "the new proxy has the control socket", func() bool { return len(n.feed.Stats()) == 0 })
	eventually(t, "the new proxy serves", func() bool {
		n.feed.due.Notify()
		return len(n.feed.Stats()) == 1
	})
	stopOld()
	done.Store(true)
	clients.Wait()
}

func TestPortInUseIsReportedAndRetried(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	other, err := new(net.ListenConfig).Listen(t.Context(), "tcp", n.cfg.HTTP)
	if err != nil {
		t.Fatal(err)
	}
	n.put(site(t, echo(t, "web")))
	if err := n.feed.Trouble(t.Context()); err == nil || !strings.Contains(err.Error(), n.cfg.HTTP+": bind: address already in use") {
		t.Errorf("the trouble is %v", err)
	}
	if r := send(t.Context(), n.client(), "https://shop.test/", ""); r.code != http.StatusOK {
		t.Errorf("the free port responds with %+v", r)
	}
	_ = other.Close()
	eventually(t, "the trouble ends", func() bool { return n.feed.Trouble(t.Context()) == nil })
	if r := send(t.Context(), n.client(), "http://shop.test/", ""); r.code != http.StatusOK {
		t.Errorf("the released port responds with %+v", r)
	}
}

func TestIndexIsWithheldForALimitedTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var demands []bool
		f := NewFeed(FeedConfig{Demand: func(needed bool) { demands = append(demands, needed) }, Log: slog.New(slog.DiscardHandler)})
		var none sharded.Map[*dispatchpb.MeshHost]
		f.Set(none, nil, 1)
		f.Set(none, nil, 2)
		f.Set(none.With(map[string]*dispatchpb.MeshHost{"shop.test": hostOf("shop.test")}), nil, 3)
		if got := f.Applied(3); got != 2 {
			t.Errorf("without a proxy, index %d is applied", got)
		}
		start := time.Now()
		<-f.Changed()
		if got := f.Applied(3); got != 3 || time.Since(start) != lagLimit {
			t.Errorf("after %s, index %d is applied", time.Since(start), got)
		}
		f.Set(none, nil, 4)
		if !slices.Equal(demands, []bool{false, true, false}) {
			t.Errorf("the demands are %v", demands)
		}
	})
}

func TestSuccessionWaitsForTheNamedProcess(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.put(site(t))
	if err := n.feed.Succeed(t.Context(), os.Getpid()); err != nil {
		t.Errorf("the serving process: %v", err)
	}
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := NewFeed(FeedConfig{}).Succeed(ctx, 7); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a process that never serves: %v", err)
		}
	})
}

func TestUnchangedTableIsAppliedWithoutAnUpdate(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.put(site(t))
	if err := n.feed.Succeed(t.Context(), os.Getpid()); err != nil {
		t.Fatal(err)
	}
	n.feed.Set(n.hosts, nil, 7)
	if got := n.feed.Applied(7); got != 7 {
		t.Errorf("index %d is applied, want 7", got)
	}
}

func TestMissingProxyIsReportedOnceItHadTimeToStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := NewFeed(FeedConfig{Socket: filepath.Join(t.TempDir(), "missing"), Demand: func(bool) {}})
		go func() { _ = f.Run(t.Context()) }()
		var none sharded.Map[*dispatchpb.MeshHost]
		f.Set(none.With(map[string]*dispatchpb.MeshHost{"shop.test": hostOf("shop.test")}), nil, 1)
		time.Sleep(4 * time.Second)
		if err := f.Trouble(t.Context()); err != nil {
			t.Errorf("while the proxy may be starting: %v", err)
		}
		time.Sleep(time.Second)
		if err := f.Trouble(t.Context()); err == nil || !strings.Contains(err.Error(), "the proxy does not respond") {
			t.Errorf("after 5 s: %v", err)
		}
		f.Set(none, nil, 2)
		if err := f.Trouble(t.Context()); err != nil {
			t.Errorf("without routes: %v", err)
		}
	})
}
