package ingress

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/muster/muster/integration/needs"
)

// TestUserNamespace repeats a test of all packet paths with the capabilities of an unprivileged system container.
func TestUserNamespace(t *testing.T) {
	t.Parallel()
	needs.Root(t, "network namespaces")
	needs.Programs(t, "ip", "nft", "unshare")
	const script = `mount -t tmpfs tmpfs /run && exec "$0" -test.v -test.run '^TestStrictReversePathFilter$'`
	out, err := exec.Command("unshare", "--map-root-user", "--net", "--mount", "sh", "-c", script, os.Args[0]).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "--- PASS") {
		t.Fatalf("%v\n%s", err, out)
	}
}
