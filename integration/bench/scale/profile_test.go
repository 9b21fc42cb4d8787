package scale

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/muster/muster/integration/nodes"
)

var profileDir = flag.String("leader-profiles", "", "write the leader's CPU profile of each phase to this `directory`, for perf report; "+
	"needs perf, and a bin/muster that was linked without -s")

// leaderCPU runs one phase of a benchmark, and returns the CPU seconds that the leader has used in it.
func leaderCPU(b *testing.B, leader *nodes.Node, phase string, run func()) float64 {
	b.Helper()
	if *profileDir != "" {
		defer startProfile(b, leader, phase)()
	}
	before := usageOf(b, leader)
	run()
	return usageOf(b, leader).cpu - before.cpu
}

func startProfile(b *testing.B, n *nodes.Node, phase string) (stop func()) {
	b.Helper()
	if err := os.MkdirAll(*profileDir, 0o755); err != nil {
		b.Fatal(err)
	}
	file := filepath.Join(*profileDir, strings.ReplaceAll(b.Name(), "/", "-")+"-"+phase+".perf")
	perf := exec.Command("perf", "record", "--no-buildid", "-g", "--freq=99", "--output", file, "--pid", fmt.Sprint(daemonOf(b, n).PID))
	perf.Stderr = os.Stderr
	if err := perf.Start(); err != nil {
		b.Fatal(err)
	}
	return func() {
		_ = perf.Process.Signal(os.Interrupt)
		_ = perf.Wait() // perf exits with the signal, and prints its own errors
	}
}
