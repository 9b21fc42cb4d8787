package lease

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// TestLeases checks when a node's lease expires, in seconds, after a sequence of events.
func TestLeases(t *testing.T) {
	start := time.Unix(1_000_000, 0)
	tests := map[string]struct {
		events string // one event per second, then silence
		want   float64
	}{
		"one heartbeat":                              {"h", 3},
		"many heartbeats":                            {"hhhhh", 7},
		"broken stream keeps the lease":              {"hb", 3},
		"heartbeat after a broken stream is ignored": {"hbh", 3},
		"reconnect before expiry":                    {"hb.c", 6},
		"planned restart":                            {"hgb", 31},
		"planned restart, reconnect, then silence":   {"hgb...c", 9},
		"suspect and broken":                         {"hbs", 3},
		"suspect and broken early":                   {"ht", 1.1},
		"suspect but connected":                      {"hs", 3},
		"suspect during a planned restart":           {"hgbs", 31},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			l := &Table{period: time.Second, nodes: map[string]*lease{}}
			l.Connect("n", start)
			for i, c := range tt.events {
				now := start.Add(time.Duration(i) * time.Second)
				switch c {
				case 'h':
					l.Heard("n", now)
				case 'b':
					l.Disconnect("n")
				case 'c':
					l.Connect("n", now)
				case 'g':
					l.Goodbye("n", now)
				case 's':
					l.Suspect("n", now)
				case 't': // broken and suspected right after the last heartbeat
					l.Disconnect("n")
					l.Suspect("n", start.Add(100*time.Millisecond))
				}
			}
			_, next := l.Expired(start)
			if got := next.Sub(start).Seconds(); got != tt.want {
				t.Errorf("lost after %v s, want %v", got, tt.want)
			}
			if ids, _ := l.Expired(next.Add(-1)); len(ids) != 0 {
				t.Error("the lease expired before its deadline")
			}
			if ids, _ := l.Expired(next); !slices.Equal(ids, []string{"n"}) {
				t.Error("the lease did not expire at its deadline")
			}
		})
	}
}

// TestNewTerm checks which leases a new leader grants.
func TestNewTerm(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	var nodes []*clusterpb.Node
	for id, s := range map[string]clusterpb.NodeStatus_State{
		"ready": clusterpb.NodeStatus_STATE_READY, "down": clusterpb.NodeStatus_STATE_DOWN,
		"away": clusterpb.NodeStatus_STATE_DISCONNECTED, "never": clusterpb.NodeStatus_STATE_UNSPECIFIED,
	} {
		nodes = append(nodes, &clusterpb.Node{Id: id, Status: &clusterpb.NodeStatus{
			State: s, Since: timestamppb.New(now.Add(-10 * time.Second)),
		}})
	}
	l := New(slices.Values(nodes), time.Second, now)
	var got []string
	for id, n := range l.nodes {
		got = append(got, fmt.Sprintf("%s:%v", id, n.until.Sub(now)))
	}
	slices.Sort(got)
	if s := strings.Join(got, " "); s != "away:20s ready:6s" {
		t.Errorf("leases %q, want away:20s ready:6s", s)
	}
}

// TestFutureDisconnectTimeDoesNotExtendGrace checks that a node gets only the normal restart grace
// period after disconnecting gracefully from a leader whose clock was ahead.
func TestFutureDisconnectTimeDoesNotExtendGrace(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	l := New(slices.Values([]*clusterpb.Node{{Id: "away", Status: &clusterpb.NodeStatus{
		State: clusterpb.NodeStatus_STATE_DISCONNECTED, Since: timestamppb.New(now.Add(24 * time.Hour)),
	}}}), time.Second, now)
	if ids, next := l.Expired(now); len(ids) > 0 || next.Sub(now) != GoodbyeGrace {
		t.Errorf("expired %v with the next deadline in %v, want none and %v", ids, next.Sub(now), GoodbyeGrace)
	}
	now = now.Add(lowWaterGracePeriod + 1)
	if mark := l.LowWaterMark(7, now, func(string) (uint64, bool) { return 0, false }); mark != 7 {
		t.Errorf("after %v the low-water mark is %d, want 7", lowWaterGracePeriod, mark)
	}
}

// TestExpired checks which leases expire first, and which events change that.
func TestExpired(t *testing.T) {
	start := time.Unix(1_000_000, 0)
	at := func(s float64) time.Time { return start.Add(time.Duration(s * float64(time.Second))) }
	tests := map[string]struct {
		edit func(*Table)
		want string // nodes lost by 3 s, and the time of the next check
	}{
		"nothing happens":                  {func(*Table) {}, "[a b] 0"},
		"heartbeat from one node":          {func(l *Table) { l.Heard("a", at(1)) }, "[b] 4"},
		"one lease is deleted":             {func(l *Table) { l.Forget("b") }, "[a] 0"},
		"events from an unknown node":      {func(l *Table) { l.Heard("z", at(1)); l.Disconnect("z"); l.Goodbye("z", at(1)); l.Acknowledge("z", 1) }, "[a b] 0"},
		"unknown node is suspected":        {func(l *Table) { l.Suspect("z", at(1)) }, "[a b] 0"},
		"leader stalled":                   {func(l *Table) { l.Extend(2 * time.Second) }, "[] 5"},
		"a longer period":                  {func(l *Table) { l.SetPeriod(10 * time.Second) }, "[a b] 0"},
		"longer period, then a heartbeat":  {func(l *Table) { l.SetPeriod(10 * time.Second); l.Heard("a", at(1)) }, "[b] 31"},
		"shorter period, then a heartbeat": {func(l *Table) { l.SetPeriod(100 * time.Millisecond); l.Heard("a", at(2.8)) }, "[b] 3.1"},
		"suspicion never extends a lease":  {func(l *Table) { l.Disconnect("a"); l.Suspect("a", at(2.5)) }, "[a b] 0"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			l := New(slices.Values([]*clusterpb.Node(nil)), time.Second, start)
			l.Connect("a", start)
			l.Connect("b", start)
			tt.edit(l)
			ids, next := l.Expired(at(3))
			wait := 0.0
			if !next.IsZero() {
				wait = next.Sub(start).Seconds()
			}
			if got := fmt.Sprint(ids, wait); got != tt.want {
				t.Errorf("expired leases and next check = %q, want %q", got, tt.want)
			}
		})
	}
	l := New(slices.Values([]*clusterpb.Node(nil)), time.Second, start)
	if l.Period() != time.Second || l.Silence() != 3*time.Second {
		t.Errorf("silence timeout = %v and period = %v, want 3s and 1s", l.Silence(), l.Period())
	}
}

// TestSuspectReportsWhetherNodeIsConnected checks that Suspect reports whether the node is connected. If it
// is, the caller requests a heartbeat.
func TestSuspectReportsWhetherNodeIsConnected(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	l := New(slices.Values([]*clusterpb.Node(nil)), time.Second, now)
	l.Connect("here", now)
	l.Connect("broken", now)
	l.Disconnect("broken")
	for id, want := range map[string]bool{"here": true, "broken": false, "never seen": false} {
		if got := l.Suspect(id, now); got != want {
			t.Errorf("%s is connected: %v, want %v", id, got, want)
		}
	}
}

// TestAcknowledged checks that a node's acknowledged index never decreases, even in a new session.
func TestAcknowledged(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	unknown := func(string) (uint64, bool) { return 0, false }
	l := New(slices.Values([]*clusterpb.Node(nil)), time.Second, now)
	l.Connect("n", now)
	for _, index := range []uint64{7, 5} {
		l.Acknowledge("n", index)
	}
	l.Connect("n", now)
	if got := l.LowWaterMark(100, now, unknown); got != 7 {
		t.Errorf("low-water mark %d, want 7", got)
	}
	l.Forget("n")
	if got := l.LowWaterMark(100, now, unknown); got != 100 {
		t.Errorf("low-water mark %d once the node is lost, want 100", got)
	}
}

func TestOwes(t *testing.T) {
	tests := map[string]struct {
		awaited    []uint64
		sent, mark uint64
		want       bool
	}{
		"nothing is awaited":           {nil, 1, 100, false},
		"awaited index is reached":     {[]uint64{50}, 49, 50, true},
		"awaited index is not reached": {[]uint64{50}, 40, 49, false},
		"mark was already sent":        {[]uint64{50}, 50, 60, false},
		"one of several":               {[]uint64{90, 50, 10}, 40, 60, true},
		"none of several":              {[]uint64{90, 10}, 40, 60, false},
		"mark decreased":               {[]uint64{50}, 60, 40, false},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			if got := Owes(tt.awaited, tt.sent, tt.mark); got != tt.want {
				t.Errorf("owes %v, want %v", got, tt.want)
			}
		})
	}
}

// TestLowWaterMark describes each node by its acknowledged index, whether it is connected, and when
// it disconnected gracefully.
func TestLowWaterMark(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	tests := map[string]struct {
		nodes   []lease
		indexes []uint64 // per-session index of each connected node
		want    uint64
	}{
		"nobody":                                  {nil, nil, 100},
		"slowest node sets the mark":              {[]lease{{connected: true}, {connected: true}}, []uint64{90, 70}, 70},
		"node with a broken stream counts":        {[]lease{{connected: true}, {acked: 50}}, []uint64{90}, 50},
		"recently disconnected node counts":       {[]lease{{connected: true}, {acked: 50, left: now.Add(-9 * time.Second)}}, []uint64{90}, 50},
		"node disconnected past the grace period": {[]lease{{connected: true}, {acked: 50, left: now.Add(-11 * time.Second)}}, []uint64{90}, 90},
		"new leader without acknowledgments":      {[]lease{{}}, nil, 0},
		"all nodes are up to date":                {[]lease{{connected: true}}, []uint64{100}, 100},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			l := &Table{nodes: map[string]*lease{}}
			for i, n := range tt.nodes {
				l.nodes[fmt.Sprint(i)] = &n
			}
			got := l.LowWaterMark(100, now, func(id string) (uint64, bool) {
				var i int
				_, _ = fmt.Sscan(id, &i)
				if i < len(tt.indexes) && l.nodes[id].connected {
					return tt.indexes[i], true
				}
				return 0, false
			})
			if got != tt.want {
				t.Errorf("low-water mark %d, want %d", got, tt.want)
			}
		})
	}
}

// TestSlowReconnects lets a new leader accept one node per second. The last node is dead.
func TestSlowReconnects(t *testing.T) {
	const size = 20
	var nodes []*clusterpb.Node
	for i := range size {
		nodes = append(nodes, &clusterpb.Node{Id: fmt.Sprint("n", i), Status: &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_READY}})
	}
	start := time.Unix(1_000_000, 0)
	l := New(slices.Values(nodes), time.Second, start)
	l.SetLeader("n0", start)
	for elapsed := time.Duration(0); elapsed < time.Minute; elapsed += TickPeriod {
		now := start.Add(elapsed)
		for _, n := range nodes[:min(1+elapsed/time.Second, size-1)] {
			l.Connect(n.GetId(), now)
		}
		l.Tick(now)
		if ids, _ := l.Expired(now); len(ids) > 0 {
			if !slices.Equal(ids, []string{"n19"}) || elapsed != 21*time.Second {
				t.Errorf("%v expired after %v, want n19 one lease after the last arrival", ids, elapsed)
			}
			return
		}
	}
	t.Error("the dead node's lease has not expired")
}

func TestContact(t *testing.T) {
	start := time.Unix(1_000_000, 0)
	at := func(seconds int) time.Time { return start.Add(time.Duration(seconds) * time.Second) }
	ready := &clusterpb.Node{Id: "n", Status: &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_READY}}
	l := New(slices.Values([]*clusterpb.Node{ready}), time.Second, start)
	expect := func(when string, wantLast, wantResumed time.Time) {
		t.Helper()
		if last, resumed := l.Contact("n"); !last.Equal(wantLast) || !resumed.Equal(wantResumed) {
			t.Errorf("%s: got %s and %s, want %s and %s", when, last, resumed, wantLast, wantResumed)
		}
	}
	expect("before the first session", time.Time{}, time.Time{})
	l.Connect("n", at(1))
	l.Heard("n", at(2))
	expect("with timely heartbeats", at(2), at(1))
	l.Heard("n", at(4))
	l.Heard("n", at(5))
	expect("after a missed heartbeat", at(5), at(4))
	l.Goodbye("n", at(6))
	l.Connect("n", at(9))
	expect("after an announced restart", at(9), at(4))
	l.Forget("n")
	expect("while the node is down", time.Time{}, time.Time{})
	l.Connect("n", at(20))
	expect("after its return", at(20), at(20))
}
