package gossip

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"github.com/google/go-cmp/cmp"
)

// network is an in-memory network with its nodes.
type network struct {
	t     *testing.T
	wires wires
	addrs []string
}

type member struct {
	*Gossip
	wire *wire
	stop func()
}

// start starts a node with the earlier nodes as its seeds.
func (n *network) start(id, label string, keys ...[]byte) member {
	n.t.Helper()
	w := n.wires.add()
	known := append([]string(nil), n.addrs...)
	n.addrs = append(n.addrs, w.addr())
	g, err := New(Config{
		ID: id, Label: label, Keys: keys, Meta: []byte("meta of " + id), Transport: w,
		Advertise: w.ip.String(),
		Seeds:     func() []string { return known },
		Log:       slog.New(slog.NewTextHandler(n.t.Output(), &slog.HandlerOptions{Level: slog.LevelDebug})).With("on", id),
	})
	if err != nil {
		n.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- g.Run(ctx) }()
	stop := sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			n.t.Errorf("run %s: %v", id, err)
		}
	})
	return member{g, w, stop}
}

func formatView(g member) string {
	var parts []string
	for _, id := range []string{"a", "b", "c"} {
		if m, ok := g.View()[id]; ok {
			parts = append(parts, id+" "+m.Liveness.String())
		}
	}
	return strings.Join(parts, ", ")
}

// eventually waits, on the synctest clock, until the member's view equals want.
func eventually(t *testing.T, within time.Duration, g member, want string) time.Duration {
	t.Helper()
	start := time.Now()
	for time.Since(start) < within {
		if formatView(g) == want {
			return time.Since(start)
		}
		time.Sleep(100 * time.Millisecond) // moves the fake clock
	}
	t.Errorf("after %s %s sees %q, want %q", within, g.cfg.ID, formatView(g), want)
	return within
}

func key(b byte) []byte { return bytes.Repeat([]byte{b}, 32) }

func bubble(t *testing.T, f func(n *network)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f(&network{t: t})
		time.Sleep(time.Minute) // let memberlist's in-flight probes finish
	})
}

func TestMembershipLifecycle(t *testing.T) {
	bubble(t, func(n *network) {
		a, b, c := n.start("a", "x", key(1)), n.start("b", "x", key(1)), n.start("c", "x", key(1))
		defer a.stop()
		defer b.stop()
		defer c.stop()
		for _, g := range []member{a, b, c} {
			eventually(t, 5*time.Second, g, "a alive, b alive, c alive")
		}
		if diff := cmp.Diff("meta of c", string(a.View()["c"].Meta)); diff != "" {
			t.Errorf("metadata (-want +got):\n%s", diff)
		}
		<-a.Changed()

		c.wire.set(true) // c stops responding
		d := eventually(t, 5*time.Second, a, "a alive, b alive, c suspect")
		<-a.Changed()
		d += eventually(t, 20*time.Second, a, "a alive, b alive, c dead")
		t.Logf("dead after %s", d)

		c.wire.set(false) // c rejoins through its seeds
		for _, g := range []member{a, b, c} {
			eventually(t, 60*time.Second, g, "a alive, b alive, c alive")
		}

		c.stop()
		eventually(t, 5*time.Second, a, "a alive, b alive, c left")
		eventually(t, 5*time.Second, b, "a alive, b alive, c left")
	})
}

func TestJoinContactsFewSeeds(t *testing.T) {
	bubble(t, func(n *network) {
		var members []member
		for i := range 16 {
			members = append(members, n.start(strings.Repeat("n", i+1), "x", key(1)))
			time.Sleep(2 * time.Second)
		}
		last := members[len(members)-1]
		if dials, known := last.wire.dials.Load(), len(last.View()); dials > 8 || known != len(members) {
			n.t.Errorf("the last node knows %d of %d members after %d connections", known, len(members), dials)
		}
		for _, m := range members {
			m.stop()
		}
	})
}

func TestSuspectNodeRecovers(t *testing.T) {
	bubble(t, func(n *network) {
		a, b := n.start("a", "x", key(1)), n.start("b", "x", key(1))
		defer a.stop()
		defer b.stop()
		eventually(t, 5*time.Second, a, "a alive, b alive")
		b.wire.set(true)
		eventually(t, 5*time.Second, a, "a alive, b suspect")
		b.wire.set(false)
		eventually(t, 5*time.Second, a, "a alive, b alive")
	})
}

func TestWrongKeyOrClusterCannotJoin(t *testing.T) {
	tests := map[string]struct {
		label string
		key   []byte
	}{
		"wrong key":       {"x", key(2)},
		"another cluster": {"y", key(1)},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(n *network) {
				a, b := n.start("a", "x", key(1)), n.start("b", tt.label, tt.key)
				defer a.stop()
				defer b.stop()
				time.Sleep(time.Minute) // advances the fake clock
				if got := formatView(a); got != "a alive" {
					t.Errorf("a sees %q, want itself only", got)
				}
				if got := formatView(b); got != "b alive" {
					t.Errorf("b sees %q, want itself only", got)
				}
			})
		})
	}
}

func TestKeyRotation(t *testing.T) {
	bubble(t, func(n *network) {
		a, b := n.start("a", "x", key(1)), n.start("b", "x", key(1))
		defer a.stop()
		defer b.stop()
		eventually(t, 5*time.Second, a, "a alive, b alive")
		eventually(t, 5*time.Second, b, "a alive, b alive")
		for _, keys := range [][][]byte{{key(1), key(2)}, {key(2), key(1)}, {key(2)}} {
			for _, g := range []member{a, b} {
				if err := g.SetKeys(keys); err != nil {
					t.Fatal(err)
				}
				for range 50 { // let probes run while only one node has rotated its keys
					time.Sleep(100 * time.Millisecond)
					if formatView(a) != "a alive, b alive" || formatView(b) != "a alive, b alive" {
						t.Fatalf("while rotating a sees %q, b sees %q", formatView(a), formatView(b))
					}
				}
			}
		}
		old := n.start("c", "x", key(1))
		defer old.stop()
		time.Sleep(10 * time.Second)
		if got := formatView(a); got != "a alive, b alive" {
			t.Errorf("c joined with the old key: a sees %q", got)
		}
		young := n.start("c", "x", key(2))
		defer young.stop()
		eventually(t, 10*time.Second, a, "a alive, b alive, c alive")
	})
}

func TestInvalidConfig(t *testing.T) {
	for name, cfg := range map[string]Config{
		"no id":              {Keys: [][]byte{key(1)}},
		"no key":             {ID: "a"},
		"short key":          {ID: "a", Keys: [][]byte{{1, 2, 3}}},
		"metadata too large": {ID: "a", Keys: [][]byte{key(1)}, Meta: make([]byte, MaxMeta+1)},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := New(cfg); !errdefs.IsInvalidArgument(err) {
				t.Errorf("New = %v, want an invalid argument", err)
			}
		})
	}
	g, err := New(Config{ID: "a", Keys: [][]byte{key(1)}})
	if err != nil {
		t.Fatal(err)
	}
	if err := g.SetKeys(nil); !errdefs.IsInvalidArgument(err) {
		t.Errorf("SetKeys(nil) = %v, want an invalid argument", err)
	}
}

func TestProbeFindsBlockedProtocols(t *testing.T) {
	bubble(t, func(n *network) {
		a, b := n.start("a", "x", key(1)), n.start("b", "x", key(1))
		defer a.stop()
		defer b.stop()
		eventually(t, 5*time.Second, b, "a alive, b alive")
		for want, blocked := range map[string]struct{ tcp, udp bool }{
			"[]": {}, "[{10.0.0.1:7946 [tcp]}]": {tcp: true}, "[{10.0.0.1:7946 [udp]}]": {udp: true}, "[{10.0.0.1:7946 [tcp udp]}]": {true, true},
		} {
			a.wire.noTCP.Store(blocked.tcp)
			a.wire.noUDP.Store(blocked.udp)
			if got := fmt.Sprint(b.Probe()); got != want {
				t.Errorf("Probe = %s, want %s", got, want)
			}
		}
	})
}
