package hold

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/florianl/go-nfqueue/v2"
	"golang.org/x/sys/unix"
)

// recorder fakes the packet queue and the managers, and counts the calls to them.
type recorder struct {
	mu       sync.Mutex
	reported map[string]int
	opened   int
	packets  chan<- packet
}

func (r *recorder) note(events ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range events {
		r.reported[w]++
	}
}

func (r *recorder) SetVerdict(_ uint32, verdict int) error {
	r.note(map[int]string{nfqueue.NfDrop: "dropped", nfqueue.NfRepeat: "released"}[verdict])
	return nil
}

func (*recorder) Close() error { return nil }

// open fails the first time.
func (r *recorder) open(_ context.Context, _ string, packets chan<- packet, _ func(error)) (queue, error) {
	r.note("opened")
	if r.opened++; r.opened == 1 {
		return nil, unix.EPERM
	}
	r.packets = packets
	return r, nil
}

func TestHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &recorder{reported: make(map[string]int)}
		h := New(Config{Log: slog.New(slog.DiscardHandler), Wake: func(_ context.Context, ids []string) error {
			r.note(ids...)
			return errors.New("no leader")
		}})
		h.open = r.open
		go h.Run(t.Context())
		expect := func(desc string, within time.Duration, want map[string]int) {
			t.Helper()
			time.Sleep(within)
			synctest.Wait()
			r.mu.Lock()
			defer r.mu.Unlock()
			if !maps.Equal(r.reported, want) {
				t.Fatalf("%s: %v, want %v", desc, r.reported, want)
			}
			clear(r.reported)
		}
		web, db := Destination{Protocol: unix.IPPROTO_TCP, Port: 80}, Destination{Protocol: unix.IPPROTO_TCP, Port: 5432}

		h.Replace(nil, nil)
		expect("nothing to hold", time.Hour, nil)
		h.Replace(nil, map[Destination]string{web: "web", db: "db"})
		if expect("the queue is in use", 0, map[string]int{"opened": 1}); h.Trouble() == nil {
			t.Error("Trouble = nil without a queue, want an error")
		}
		if expect("the queue is free", time.Second, map[string]int{"opened": 1}); h.Trouble() != nil {
			t.Error(h.Trouble())
		}
		for range maxPerService + 5 {
			r.packets <- packet{port: web}
		}
		r.packets <- packet{port: db}
		expect("a flood", 0, map[string]int{"dropped": 5, "web": 1, "db": 1})
		expect("no replica yet", wakeInterval, map[string]int{"web": 1, "db": 1})
		h.Replace(map[Destination]string{db: "db"}, nil)
		expect("db has an endpoint", 0, map[string]int{"released": 1})
		r.packets <- packet{port: db}
		r.packets <- packet{}
		expect("a late packet and an unreadable one", tick, map[string]int{"released": 1, "dropped": 1})
		expect("web never starts", time.Hour, map[string]int{"dropped": maxPerService, "web": int(maxWait/wakeInterval) - 2})
	})
}

func TestParse(t *testing.T) {
	ports := []byte{0, 1, 0, 53}
	for name, b := range map[string][]byte{
		"IPv4 with options":      slices.Concat([]byte{0: 0x46, 9: unix.IPPROTO_UDP, 16: 127, 19: 1, 23: 0}, ports),
		"IPv6 with an extension": slices.Concat([]byte{0: 0x60, 6: unix.IPPROTO_DSTOPTS, 39: 1, 40: unix.IPPROTO_UDP, 47: 0}, ports),
	} {
		if p := parse(1, b); !p.address.Virtual.IsLoopback() || p.port != (Destination{Protocol: unix.IPPROTO_UDP, Port: 53}) {
			t.Errorf("%s: %+v", name, p)
		}
		for n := range len(b) {
			if p := parse(1, b[:n]); p.hasPort() {
				t.Errorf("%s, cut to %d bytes: %+v", name, n, p)
			}
		}
	}
}
