package services

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestUserNamespaces checks the ID mappings of two tasks. Each task has its own IDs, which its
// sidecar shares. Everything else works as it does without user namespaces.
func TestUserNamespaces(t *testing.T) {
	t.Parallel()
	f := fleet.Make(nodes.Build(t, nodes.Config{Nodes: 1}), t, 1)
	n := f.Nodes[0]
	f.Load(pack.Busybox("busybox:latest"), n)
	story.OpenRunDir(t, n)
	bare, dir := n.Inventory(), t.TempDir()
	key := filepath.Join(dir, "key")
	if err := os.WriteFile(key, []byte("sesame"), 0o600); err != nil {
		t.Fatal(err)
	}
	n.MustMuster("secret", "create", "key", key)
	const script = `set -e; touch /new /host/new /etc/new; test -d /image/bin
echo $(cat /proc/self/uid_map) owners $(stat -c %u /bin/sh /new /host/key /etc/passwd /etc/hosts) $(cat /run/secrets/key) > /dev/stdout
exec httpd -f -p 80`
	n.MustMuster("service", "create", "-q", "--timeout", "1m", "--name", "web", "--replicas", "2", "--userns", "auto", "--init", "-p", "8111:80",
		"--secret", "source=key,mode=0400", "--mount", "type=bind,source="+dir+",target=/host", "--mount", "target=/etc",
		"--mount", "type=image,source=busybox:latest,target=/image", "--sidecar", "name=side,image=busybox:latest,args=httpd -f -p 81,stop-signal=KILL",
		"--health-cmd", "wget -qO- 127.0.0.1:81/etc/hostname", "--health-interval", "200ms", "--health-start-period", "1m", "--health-start-interval", "200ms",
		"--restart-condition", "none", "--update-monitor", "0s", "busybox:latest", "sh", "-c", script)
	f.Eventually("the tasks to log the expected ID mappings and owners", time.Minute, func() error {
		const want = "0 1879048192 65536 owners 0 0 0 0 0 sesame\n0 1879113728 65536 owners 0 0 0 0 0 sesame\n"
		if got := strings.Join(slices.Sorted(strings.Lines(n.MustMuster("service", "logs", "--raw", "web"))), ""); got != want {
			return fmt.Errorf("%q, want %q", got, want)
		}
		_, err := n.Output(t.Context(), "busybox", "wget", "-Y", "off", "-qO-", fmt.Sprintf("http://%s:8111/etc/hostname", n.Addr))
		return err
	})
	var written unix.Stat_t
	if err := unix.Stat(filepath.Join(dir, "new"), &written); err != nil || written.Uid != 0 {
		t.Errorf("a file written to a mount by the container's root has UID %d, want 0: %v", written.Uid, err)
	}
	n.MustMuster("service", "rm", "web")
	f.Eventually("the tasks to be cleaned up", time.Minute, func() error {
		if left := n.Inventory().Minus(bare).OfTasks(); len(left) > 0 {
			return fmt.Errorf("resources remain:\n%s", left)
		}
		return nil
	})
}
