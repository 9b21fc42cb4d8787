package containerd_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/muster/muster/worker/executor"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

// TestLogDriverNoneStoresNothing checks that a task with the log driver "none" runs and exits normally and leaves no
// pipes or logs.
func TestLogDriverNoneStoresNothing(t *testing.T) {
	n := startNode(t)
	n.busybox(t, box)
	for name, tty := range map[string]bool{"with a terminal": true, "without": false} {
		t.Run(name, func(t *testing.T) {
			one := task(box, "echo hello; echo oops >&2; test -t 1 && exit 7; test $(readlink /proc/$$/fd/1) = /dev/null && exit 8", func(s *clusterpb.TaskSpec) {
				s.Log, pod.Main(s).Tty = &clusterpb.LogDriver{Name: "none"}, tty
			})
			n.run(t, one)
			if exit, want := n.wait(t, one.GetId()), map[bool]int32{true: 7, false: 8}[tty]; exit != (executor.Exit{Code: want}) {
				t.Errorf("exit = %+v, want %d", exit, want)
			}
			for _, kept := range []string{"state/logs/" + one.GetId(), "run/pipes/" + one.GetId() + ".stdout"} {
				if _, err := os.Stat(filepath.Join(n.dir, kept)); !os.IsNotExist(err) {
					t.Errorf("%s is there: %v", kept, err)
				}
			}
		})
	}
}

// TestLogLimits checks that a service's log file size and count reach the logger.
func TestLogLimits(t *testing.T) {
	n := startNode(t)
	n.busybox(t, box)
	one := task(box, "yes | head -c 100000", func(s *clusterpb.TaskSpec) {
		s.Log = &clusterpb.LogDriver{Options: map[string]string{"max-size": "16k", "max-file": "2"}}
	})
	n.output(t, one)
	files, err := filepath.Glob(filepath.Join(n.dir, "state", "logs", one.GetId(), "*.log"))
	if err != nil || len(files) != 2 {
		t.Errorf("%d log files, %v, want 2", len(files), err)
	}
	for _, f := range files {
		if info, err := os.Stat(f); err != nil || info.Size() > 16<<10 {
			t.Errorf("%s: %v, %v, want 16 KiB at most", f, info.Size(), err)
		}
	}
}
