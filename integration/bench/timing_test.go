package bench

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// BenchmarkDistantManagers writes to three managers that are a 200 ms round trip apart and lose 1% of their packets in
// each direction. It then kills the leader, and continues with the other two.
func BenchmarkDistantManagers(b *testing.B) {
	rack := nodes.New(b, 3)
	for _, n := range rack.Nodes {
		if err := nodes.SetDistance(n, 100*time.Millisecond, 0.01); err != nil {
			b.Fatal(err)
		}
	}
	c := fleet.Make(rack, b, 3)
	leader, others := leaderOf(b, c)
	observe := func(managers string) {
		before := countLogged(b, c, "this manager is no longer the leader")
		var took []time.Duration
		for start := time.Now(); time.Since(start) < 3*time.Minute; time.Sleep(2 * time.Second) {
			took = append(took, timedWrite(others[len(took)%2]))
		}
		b.ReportMetric(median(took).Seconds(), "write-with-"+managers+"-s")
		b.ReportMetric(float64(countLogged(b, c, "this manager is no longer the leader")-before), "step-downs-with-"+managers)
	}
	observe("three")
	leader.KillDaemon()
	b.ReportMetric(timedWrite(others[0]).Seconds(), "next-write-s")
	observe("two")
}

// BenchmarkSlowDiskElection adds 150 ms to each sync of the followers' logs, kills the leader, and measures the latency
// of the next write. The followers have not written to their slow disks before, which is the worst case.
func BenchmarkSlowDiskElection(b *testing.B) {
	needs.Programs(b, "strace")
	c := fleet.Start(b, 3, 3)
	var took []time.Duration
	for range 10 {
		for range 15 { // replaces the managers' record of their disk latency
			timedWrite(c.Nodes[0])
		}
		leader, others := leaderOf(b, c)
		func() {
			defer delaySyncs(b, others[0], 150*time.Millisecond)()
			defer delaySyncs(b, others[1], 150*time.Millisecond)()
			leader.KillDaemon()
			took = append(took, timedWrite(others[0]))
		}()
		leader.Start()
		c.AwaitReady(3)
	}
	report(b, "next-write-s", took)
	b.ReportMetric(slices.Max(took).Seconds(), "next-write-max-s")
}

// delaySyncs slows down each sync of a manager's raft log, until the returned function is called.
func delaySyncs(b *testing.B, n *nodes.Node, delay time.Duration) (undo func()) {
	b.Helper()
	daemon, err := n.Process("muster", "daemon")
	if err != nil {
		b.Fatal(err)
	}
	cmd := exec.CommandContext(b.Context(), "strace", "-f", "-o", os.DevNull, "-p", strconv.Itoa(daemon.PID),
		"-P", filepath.Join(n.StateDir(), "raft", "raft.db"), "-e", "trace=fdatasync",
		"-e", fmt.Sprint("inject=fdatasync:delay_exit=", delay.Microseconds()))
	messages, err := cmd.StderrPipe()
	if err != nil {
		b.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		b.Fatal(err)
	}
	if line, _ := bufio.NewReader(messages).ReadString('\n'); !strings.Contains(line, "attached") {
		b.Fatalf("strace printed %q", line)
	}
	return func() {
		_ = cmd.Process.Signal(os.Interrupt)
		_ = cmd.Wait() // reports the signal
	}
}

// timedWrite returns the latency of one write through a manager.
func timedWrite(n *nodes.Node) time.Duration {
	label := fmt.Sprint("written=", time.Now().UnixNano())
	return timed(func() { n.MustMuster("node", "update", "--label-add", label, n.Name) })
}

// countLogged returns how often the daemons have logged a message.
func countLogged(b *testing.B, c *fleet.Fleet, message string) (count int) {
	b.Helper()
	for _, n := range c.Nodes {
		log, err := os.ReadFile(n.LogFile())
		if err != nil {
			b.Fatal(err)
		}
		count += strings.Count(string(log), message)
	}
	return count
}
