package task

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor/executortest"
)

// db returns a task that is reachable only through DNS.
func db(desired clusterpb.TaskState) *clusterpb.Task {
	t := web(desired)
	t.Ports = nil
	t.Attachments = append(t.Attachments, &clusterpb.Attachment{NetworkId: "x1", Addresses: []string{"10.1.0.2"}})
	return t
}

// TestStopWaitsForClientsThatResolvedAddress checks that a task reached through DNS delays its stop. Clients may have
// resolved the task's address just before its DNS records were removed.
func TestStopWaitsForClientsThatResolvedAddress(t *testing.T) {
	for name, tt := range map[string]struct {
		task func(clusterpb.TaskState) *clusterpb.Task
		want time.Duration
	}{"published": {web, 0}, "found by name": {db, dnsGracePeriod}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t)
				n.run(n.fake, tt.task(lifecycle.Running), assigned)
				defer func() { n.stop() }()
				n.raise(100) // every node's tables are up to date
				time.Sleep(time.Minute)
				ordered := time.Now()
				n.order(tt.task(lifecycle.Shutdown))
				time.Sleep(time.Minute)
				for _, c := range n.fake.Calls() {
					if took := c.At.Sub(ordered); c.Method == "Signal" && took != tt.want {
						t.Errorf("signalled after %v, want %v", took, tt.want)
					}
				}
				if n.fake.Count("Signal", "t1") != 1 {
					t.Error("not signalled")
				}
			})
		})
	}
}

// TestStopDrains runs the complete drain handshake for a task with published ports and for a task
// reachable only through DNS.
func TestStopDrains(t *testing.T) {
	for name, task := range map[string]func(clusterpb.TaskState) *clusterpb.Task{"published": web, "found by name": db} {
		t.Run(name, func(t *testing.T) { testStopDrains(t, task) })
	}
}

func testStopDrains(t *testing.T, task func(clusterpb.TaskState) *clusterpb.Task) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.fake.Script("web", executortest.Behaviour{StopDelay: time.Second})
		n.run(n.fake, task(lifecycle.Running), assigned)
		defer func() { n.stop() }()
		synctest.Wait()
		n.setConnections(2)

		stop := task(lifecycle.Shutdown)
		stop.DesiredIndex = 20
		n.order(stop)
		synctest.Wait()
		if n.ctl.Snapshot().Serving {
			t.Error("still in this node's mesh")
		}
		time.Sleep(2 * time.Second)
		n.raise(19)
		time.Sleep(time.Second)
		n.setConnections(0)
		time.Sleep(time.Second)
		if n.fake.Count("Signal", "t1") != 0 {
			t.Fatal("signalled before every node removed the task from its mesh")
		}
		n.setConnections(1)
		n.raise(20)
		time.Sleep(3 * time.Second)
		if n.fake.Count("Signal", "t1") != 0 {
			t.Fatal("signalled with a connection open")
		}
		n.setConnections(0)
		time.Sleep(200 * time.Millisecond)
		if n.fake.Count("Signal", "t1") != 1 {
			t.Fatal("not signalled once idle")
		}
		time.Sleep(time.Second)
		n.want("accepted preparing ready starting running shutdown")
		if n.fake.Count("Kill", "t1") != 0 {
			t.Error("killed although the task exited in time")
		}
	})
}

// TestStopWaitsWhenConnectionCountFails checks that a stop keeps waiting if connections cannot be counted,
// and retries the count with backoff.
func TestStopWaitsWhenConnectionCountFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.run(n.fake, web(lifecycle.Running), assigned)
		defer func() { n.stop() }()
		synctest.Wait()
		n.uncountable = errors.New("no buffer space")
		stop := web(lifecycle.Shutdown)
		pod.Main(stop.Spec).DrainTimeout = durationpb.New(time.Minute)
		n.order(stop)
		time.Sleep(50 * time.Second)
		synctest.Wait() // a count may be due at this very moment
		n.mu.Lock()
		if n.counts < 10 || n.counts > 35 {
			t.Errorf("connections were counted %d times in 50 s, want 10 to 35", n.counts)
		}
		n.uncountable = nil
		n.mu.Unlock()
		if n.fake.Count("Signal", "t1") != 0 {
			t.Error("signalled although the task is not known to be idle")
		}
		time.Sleep(maxPoll + pollPeriod)
		if n.fake.Count("Signal", "t1") != 1 {
			t.Error("not signalled once idle")
		}
	})
}

// TestStopFinishesWhenEverythingHangs checks that a stop finishes when the mesh, the connections and the
// process are all stuck.
func TestStopFinishesWhenEverythingHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.fake.Script("web", executortest.Behaviour{IgnoreStop: true})
		n.run(n.fake, web(lifecycle.Running), assigned)
		defer func() { n.stop() }()
		synctest.Wait()
		n.setConnections(1)
		stop := web(lifecycle.Shutdown)
		pod.Main(stop.Spec).DrainTimeout = durationpb.New(3 * time.Second)
		pod.Main(stop.Spec).StopGracePeriod = durationpb.New(4 * time.Second)
		start := time.Now()
		n.order(stop)
		at := map[string]time.Duration{}
		time.Sleep(20 * time.Second)
		for _, c := range n.fake.Calls() {
			at[c.Method] = c.At.Sub(start)
		}
		if at["Signal"] != leaveTimeout+3*time.Second || at["Kill"] != at["Signal"]+4*time.Second {
			t.Errorf("signal after %v and kill after %v, want 8s and 12s", at["Signal"], at["Kill"])
		}
		n.want("accepted preparing ready starting running shutdown")
	})
}

// TestUnreachableTaskStopsImmediately checks that a task with no published ports and no network
// besides ingress stops immediately.
func TestUnreachableTaskStopsImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		job := web(lifecycle.Running)
		job.Ports = nil
		n.run(n.fake, job, assigned)
		defer func() { n.stop() }()
		synctest.Wait()
		start := time.Now()
		job = web(lifecycle.Shutdown)
		job.Ports = nil
		n.order(job)
		n.want("accepted preparing ready starting running shutdown")
		if d := time.Since(start); d != 0 {
			t.Errorf("took %v", d)
		}
	})
}
