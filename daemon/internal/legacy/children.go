package legacy

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/muster/muster/internal/atomicfile"
)

// adoptChildren passes the logger and containerd processes of an old daemon to worker/supervise, which
// replaces them like any child process of another version. Since the old release, the PID files have
// moved and gained two fields.
func adoptChildren(stateDir, runDir string) error {
	for _, name := range []string{"logger.pid", "containerd/containerd.pid"} {
		old := filepath.Join(runDir, name)
		content, _ := os.ReadFile(old)
		fields := strings.Fields(string(content)) // the PID and the start time
		if len(fields) != 2 {
			continue
		}
		var err error
		if stat, _ := os.ReadFile("/proc/" + fields[0] + "/stat"); strings.Contains(string(stat), " "+fields[1]+" ") {
			boot, bootErr := os.ReadFile("/proc/sys/kernel/random/boot_id")
			line := fmt.Sprintln(fields[0], fields[1], strings.TrimSpace(string(boot)), release)
			err = errors.Join(bootErr, atomicfile.Write(filepath.Join(stateDir, name), []byte(line)))
		}
		if err == nil {
			err = os.Remove(old)
		}
		if err != nil {
			return fmt.Errorf("adopt a process of release %s: %w", release, err)
		}
	}
	return nil
}
