package dns

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/muster/muster/ingress/dns/names"
	"github.com/muster/muster/worker/supervise"
)

// startSupervised runs a resolver as the daemon does, until stop is called. The resolver exits with
// the test. Passing an option makes the resolver count as a different version.
func (n *node) startSupervised(option ...string) (c *supervise.Child, stop func()) {
	n.Helper()
	cmd := n.command()
	c = supervise.New(supervise.Config{
		Name: "resolver", Command: append(cmd.Args, option...), Env: cmd.Env[len(os.Environ()):],
		StateDir: n.dir, LogFile: filepath.Join(n.dir, "resolver.log"),
		FirstRestart: time.Millisecond, Succeed: n.feed.Succeed, Log: slog.New(slog.NewTextHandler(n.Output(), nil)),
	})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- c.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			n.Errorf("the resolver's supervisor: %v", err)
		}
	})
	n.Cleanup(func() {
		stop()
		if err := c.Stop(context.Background(), time.Second); err != nil {
			n.Error(err)
		}
	})
	return c, stop
}

// queryLoad is a set of clients that query continuously, one query at a time each.
type queryLoad struct {
	responded, failed atomic.Int64
	longest           atomic.Int64 // longest wait of any client, in nanoseconds
	stop              func()
}

// startQueryLoad starts clients that query a name in a namespace and retry after the timeout. Every
// response must equal want.
func (n *node) startQueryLoad(netns, network, name, want string, clients int, timeout time.Duration) *queryLoad {
	n.Helper()
	a := new(queryLoad)
	ctx, cancel := context.WithCancel(n.Context())
	var running sync.WaitGroup
	a.stop = sync.OnceFunc(func() {
		cancel()
		running.Wait()
	})
	n.Cleanup(a.stop)
	for range clients {
		running.Go(func() {
			var conn *dns.Conn
			for ctx.Err() == nil {
				start := time.Now()
				got := ""
				for tries := 0; tries < 3 && got != want; tries++ {
					if conn == nil {
						c, err := dial(ctx, netns, network, "127.0.0.11:53")
						if err != nil {
							got = err.Error()
							continue
						}
						conn = &dns.Conn{Conn: c}
					}
					if got = exchange(conn, name, timeout); got != want {
						_ = conn.Close()
						conn = nil
						if network == "udp" && timeout >= time.Second {
							break // with a long timeout, a UDP query must succeed without a retry
						}
					}
				}
				if ctx.Err() != nil {
					break
				}
				if took := int64(time.Since(start)); took > a.longest.Load() {
					a.longest.Store(took)
				}
				if a.responded.Add(1); got != want && a.failed.Add(1) < 5 {
					n.Errorf("%s over %s: %s after %s, want %s", name, network, got, time.Since(start), want)
				}
			}
			if conn != nil {
				_ = conn.Close()
			}
		})
	}
	return a
}

// exchange sends one query and returns the response or the error, as text.
func exchange(conn *dns.Conn, name string, timeout time.Duration) string {
	q := new(dns.Msg)
	q.SetQuestion(name, dns.TypeA)
	_ = conn.SetDeadline(time.Now().Add(timeout))
	if err := conn.WriteMsg(q); err != nil {
		return err.Error()
	}
	for {
		m, err := conn.ReadMsg()
		if err != nil {
			return err.Error()
		}
		if m.Id != q.Id {
			continue
		}
		text := dns.RcodeToString[m.Rcode]
		for _, rr := range m.Answer {
			if a, ok := rr.(*dns.A); ok {
				text += " " + a.A.String()
			}
		}
		return text
	}
}

// after waits until the clients have received n more responses.
func (a *queryLoad) after(t testing.TB, n int64) {
	t.Helper()
	goal := a.responded.Load() + n
	eventually(t, "answers", func() bool { return a.responded.Load() >= goal })
}

// TestResolverUpgradeLosesNoQueries checks that a resolver of another version takes over without a failed
// or retried lookup. It covers local names, slow external names, and both protocols.
func TestResolverUpgradeLosesNoQueries(t *testing.T) {
	n := newNode(t)
	n.slowServer(n.home, "127.0.0.1:53", "192.0.2.9", 30*time.Millisecond)
	c, stop := n.startSupervised()
	front, _ := addTwoTasks(n)
	udp := n.startQueryLoad(front, "udp", "web.", "NOERROR 10.1.0.2", 2, 5*time.Second)
	slow := n.startQueryLoad(front, "udp", "example.com.", "NOERROR 192.0.2.9", 2, 5*time.Second)
	tcp := n.startQueryLoad(front, "tcp", "web.", "NOERROR 10.1.0.2", 1, 5*time.Second)
	for i := range 3 {
		udp.after(t, 200)
		slow.after(t, 3)
		tcp.after(t, 20)
		before := c.Pid()
		stop()
		c, stop = n.startSupervised(fmt.Sprintf("-test.timeout=%dm", 90+i))
		eventually(t, "the previous resolver to exit", func() bool {
			return errors.Is(syscall.Kill(before, 0), syscall.ESRCH) || hasExited(before)
		})
	}
	udp.after(t, 200)
	slow.after(t, 3)
	tcp.after(t, 20)
	for _, a := range []*queryLoad{udp, slow, tcp} {
		a.stop()
		t.Logf("%d responses, the slowest took %s", a.responded.Load(), time.Duration(a.longest.Load()))
	}
}

// hasExited reports whether a process has exited but was not reaped, or is gone.
func hasExited(pid int) bool {
	raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	var id int
	var name, state string
	n, _ := fmt.Sscan(string(raw), &id, &name, &state)
	return err != nil || n == 3 && state == "Z"
}

// TestLookupsSurviveResolverKill kills the resolver with SIGKILL. Clients must still get responses if they retry.
func TestLookupsSurviveResolverKill(t *testing.T) {
	n := newNode(t)
	c, _ := n.startSupervised()
	front, _ := addTwoTasks(n)
	udp := n.startQueryLoad(front, "udp", "web.", "NOERROR 10.1.0.2", 2, 900*time.Millisecond)
	for range 3 {
		udp.after(t, 200)
		pid := c.Pid()
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		eventually(t, "another resolver", func() bool { return c.Pid() != pid && c.Pid() != 0 })
	}
	udp.after(t, 200)
	udp.stop()
	t.Logf("%d responses, the slowest took %s", udp.responded.Load(), time.Duration(udp.longest.Load()))
}

// TestExitingResolverAnswersQueuedQueries checks that an exiting resolver answers its queued queries, and
// that its successor answers new ones.
func TestExitingResolverAnswersQueuedQueries(t *testing.T) {
	n := newNode(t)
	old := n.resolver()
	front, _ := addTwoTasks(n)
	conn := n.connect(front, "udp")
	if err := old.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	const waiting = 200 // about the socket buffer's capacity
	q := new(dns.Msg)
	q.SetQuestion("web.", dns.TypeA)
	for i := range uint16(waiting) {
		q.Id = i
		if err := conn.WriteMsg(q); err != nil {
			t.Fatal(err)
		}
	}
	// A successor that dies while the old resolver is still running does not affect the next takeover.
	failed := n.resolver()
	if err := n.feed.Succeed(t.Context(), failed.Process.Pid); err != nil {
		t.Fatal(err)
	}
	if err := failed.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = failed.Wait()
	next := n.resolver()
	if err := n.feed.Succeed(t.Context(), next.Process.Pid); err != nil {
		t.Fatal(err)
	}
	for range 20 {
		if got, want := n.query(n.connect(front, "udp"), "web."), "NOERROR 10.1.0.2"; got != want {
			t.Errorf("the new resolver returned %s, want %s", got, want)
		}
		if got, want := n.query(n.connect(front, "tcp"), "web."), "NOERROR 10.1.0.2"; got != want {
			t.Errorf("the new resolver returned %s, want %s", got, want)
		}
	}
	if err := errors.Join(old.Process.Signal(syscall.SIGTERM), old.Process.Signal(syscall.SIGCONT)); err != nil {
		t.Fatal(err)
	}
	responded := make(map[uint16]bool)
	_ = conn.SetReadDeadline(time.Now().Add(5 * time.Second))
	for len(responded) < waiting {
		m, err := conn.ReadMsg()
		if err != nil {
			t.Fatalf("%d of %d are answered: %v", len(responded), waiting, err)
		}
		responded[m.Id] = true
	}
	if err := old.Wait(); err != nil {
		t.Errorf("the resolver exited with %v", err)
	}
}

// TestStalledClientDoesNotBlockExit checks that the resolver can exit even if a client never reads its responses.
func TestStalledClientDoesNotBlockExit(t *testing.T) {
	n := newNode(t)
	cmd := n.resolver()
	task := n.netns("task")
	u := cluster(1, names.Client{ID: "task", Netns: task})
	for range 3000 {
		u.Services[0].Endpoints = append(u.Services[0].Endpoints, u.Services[0].Endpoints[0])
	}
	n.change(*u)
	deaf := n.connect(task, "tcp")
	q := new(dns.Msg)
	q.SetQuestion("tasks.svc0.", dns.TypeA)
	_ = deaf.SetWriteDeadline(time.Now().Add(300 * time.Millisecond))
	for deaf.WriteMsg(q) == nil {
	}
	done := make(chan error, 1)
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	go func() { done <- cmd.Wait() }()
	select {
	case err := <-done:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(4 * time.Second):
		t.Error("the resolver did not exit")
	}
}
