package worker

import (
	"net/netip"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/muster/muster/ingress/dns/names"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// resolver is an in-process resolver. It acknowledges each update immediately, unless the test makes it
// hang.
type resolver struct {
	m     *machine
	table *names.Table
	hangs atomic.Bool
}

func (r *resolver) Change(u *names.Update) (err error) {
	r.table, err = r.table.Apply(u)
	r.proceed()
	return err
}

func (r *resolver) proceed() {
	if !r.hangs.Load() {
		r.m.worker.Named(r.table.Index())
	}
}

func (*resolver) Netns(taskID string) string { return filepath.Join("/run/netns", taskID) }

// query returns the addresses that a task gets for a name, or "-" if the query would go upstream.
func (r *resolver) query(task, name string) (found string) {
	a := r.table.Answer(r.table.Client(task), dns.Question{Name: name + ".", Qtype: dns.TypeA, Qclass: dns.ClassINET})
	if !a.Ours {
		return "-"
	}
	for _, rr := range a.Records {
		if a, ok := rr.(*dns.A); ok {
			found += a.A.String() + " "
		}
	}
	return found
}

// withResolver calls f with a node whose tasks have a resolver.
func withResolver(t *testing.T, f func(*machine, *resolver)) {
	t.Helper()
	withMachine(t, func(m *machine) {
		r := &resolver{m: m, table: names.Empty()}
		m.stop()
		m.adjust = func(cfg *Config) { cfg.Names = r }
		m.start()
		f(m, r)
	})
}

func TestTasksAreClientsOfTheResolver(t *testing.T) {
	withResolver(t, func(m *machine, r *resolver) {
		m.assign(web("t1", lifecycle.Running), web("t2", lifecycle.Ready))
		for _, task := range []string{"t1", "t2"} {
			if c := r.table.Client(task); c == nil || c.Netns != "/run/netns/"+task {
				t.Errorf("the resolver's entry for task %s is %+v", task, c)
			}
			if got := r.query(task, "host.docker.internal"); got != "192.0.2.1 " {
				t.Errorf("%s resolves host.docker.internal to %q", task, got)
			}
		}
		m.assign(web("t2", lifecycle.Ready))
		time.Sleep(time.Minute)
		if r.table.Client("t1") != nil || r.table.Client("t2") == nil {
			t.Error("want only the exited task removed from the resolver")
		}
	})
}

// TestAcknowledgmentWaitsForResolver checks that an index is acknowledged once both the kernel and the resolver have
// applied it. A hung resolver delays the acknowledgment by at most lagLimit.
func TestAcknowledgmentWaitsForResolver(t *testing.T) {
	withResolver(t, func(m *machine, r *resolver) {
		// networks assigns n networks to the node.
		networks := func(n int) uint64 {
			settings := &dispatchpb.Settings{SelfIndex: 1, Managers: []string{"m1"}}
			for i := range n {
				settings.Networks = append(settings.Networks, &dispatchpb.Network{Id: strconv.Itoa(i)})
			}
			defer m.settle()
			return m.manager.Assign("n1", &dispatchpb.Assignments{Settings: settings})
		}
		acked := func(stage string, want uint64) {
			t.Helper()
			if got := m.manager.Acked("n1"); got != want {
				t.Errorf("%s: acknowledged %d, want %d", stage, got, want)
			}
		}
		first := networks(1)
		acked("healthy resolver", first)
		r.hangs.Store(true)
		second := networks(2)
		time.Sleep(lagLimit - time.Second)
		acked("the resolver hangs", first)
		time.Sleep(2 * time.Second)
		acked("for too long", second)
		acked("it hangs still", networks(3))
		r.hangs.Store(false)
		r.proceed()
		acked("after recovery", networks(4))
		r.hangs.Store(true)
		fifth := networks(4)
		acked("nothing changed for the resolver", fifth)
	})
}

// TestStartWaitsForTheResolver checks that a task starts only once the resolver can serve its first
// query, or after a timeout.
func TestStartWaitsForTheResolver(t *testing.T) {
	withResolver(t, func(m *machine, r *resolver) {
		r.hangs.Store(true)
		m.assign(web("t1", lifecycle.Running))
		time.Sleep(time.Second)
		if n := m.fake.Count("Start", ""); n != 0 {
			t.Errorf("%d tasks started without name resolution", n)
		}
		r.hangs.Store(false)
		r.proceed()
		m.settle()
		m.wantState("t1", lifecycle.Running)
		r.hangs.Store(true)
		m.assign(web("t1", lifecycle.Running), web("t2", lifecycle.Running))
		time.Sleep(resolverTimeout + time.Second)
		m.wantState("t2", lifecycle.Running)
	})
}

// TestRestartKeepsResolverClients checks that a restarted daemon's first update to the resolver contains
// the node's complete saved state.
func TestRestartKeepsResolverClients(t *testing.T) {
	withResolver(t, func(m *machine, r *resolver) {
		m.assign(web("t1", lifecycle.Running))
		m.stop()
		m.stopped()
		r.table = names.Empty()
		m.start()
		if c := r.table.Client("t1"); c == nil || c.Hosts[0].Addrs[0] != netip.MustParseAddr("192.0.2.1") {
			t.Errorf("the resolver's entry for the task is %+v", c)
		}
		m.startTerm()
	})
}
