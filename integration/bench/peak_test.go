package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/muster/muster/integration/nodes"
)

// watchPeak returns a function that reads the peak memory of a node's daemon since this call, in MiB.
func watchPeak(b *testing.B, n *nodes.Node) func() float64 {
	b.Helper()
	daemon, err := n.Process("muster", "daemon")
	if err != nil {
		b.Fatal(err)
	}
	dir := fmt.Sprint("/proc/", daemon.PID)
	if err := os.WriteFile(filepath.Join(dir, "clear_refs"), []byte("5"), 0); err != nil { // resets the peak
		b.Fatal(err)
	}
	return func() float64 {
		status, _ := os.ReadFile(filepath.Join(dir, "status"))
		_, peak, _ := strings.Cut(string(status), "VmHWM:")
		var kB float64
		if _, err := fmt.Sscan(peak, &kB); err != nil {
			b.Fatal(err)
		}
		return kB / 1024
	}
}
