package golden

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/releases"
	"github.com/muster/muster/proto/format"
)

// CheckRecovery runs "backup restore" on an empty host that has only a release's backups and their key. It then
// restores a volume's backup of that release in the running cluster.
func CheckRecovery(t *testing.T, release releases.Release) {
	t.Helper()
	contents := readContents(t, release)
	c := fleet.Of(goldenRack(t, skewedBin(t, contents.skew()), needs.Runtime(t)), t)
	host, source := c.Spare[0], release.Golden("backup.age")
	hasVolumes := release.Format >= format.Fourth
	if hasVolumes {
		extractRepositories(t, c, release)
		source = filepath.Join(c.Dir, "backups")
	}
	t.Cleanup(func() {
		c.Eventually("the removal of the backups", fleet.Converge, func() error { return os.RemoveAll(filepath.Join(c.Dir, "backups")) })
	})
	host.Start()
	r := host.Muster("backup", "restore", "--yes", "--advertise-addr", host.Addr.String(), "--identity-file", release.Golden("backup.key"), source)
	story.FailsWith(t, r, "the cluster is restored, but not everything is back yet") // some services need the other nodes
	if !hasVolumes {
		checkServices(t, host, contents)
		return
	}
	story.WantOutput(t, r.Stdout, "volume ledger, as of")
	awaitLedger(t, c, host, "backup")
	checkRestoreInPlace(t, c, host)
	if release.Format >= format.Sixth {
		checkChoiceOfBackup(t, c, host)
	}
}

// checkServices needs the file backup.age, because the scheduled backups predate some services.
func checkServices(t *testing.T, manager *nodes.Node, contents goldenContents) {
	t.Helper()
	listed := strings.Fields(manager.MustMuster("service", "ls", "--format", "{{.Name}}"))
	for service := range contents.Running {
		if !slices.Contains(listed, service) {
			t.Errorf("the service %s is not among %q", service, listed)
		}
	}
}

// checkRestoreInPlace restores the oldest backup of the volume ledger, which the release has stored.
func checkRestoreInPlace(t *testing.T, c *fleet.Fleet, manager *nodes.Node) {
	t.Helper()
	oldest := strings.Fields(manager.MustMuster("volume", "backups", "ls", "--quiet", "ledger"))[0]
	file := filepath.Join(manager.StateDir(), "volumes/ledger/_data/file")
	if err := os.WriteFile(file, []byte("content of the later write"), 0o644); err != nil {
		t.Fatal(err)
	}
	awaitLedger(t, c, manager, "later write")
	manager.MustMuster("backup", "restore", "--yes", "ledger", oldest)
	awaitLedger(t, c, manager, "backup")
}

// checkChoiceOfBackup follows the suggestion for the volume orders, whose newest backup has failed its test.
func checkChoiceOfBackup(t *testing.T, c *fleet.Fleet, manager *nodes.Node) {
	t.Helper()
	r := manager.Muster("backup", "restore", "--yes", "orders")
	safest := regexp.MustCompile(`safest is backup (\w+) of \S+, which passed its test`).FindStringSubmatch(r.Stderr)
	if r.Exit == 0 || safest == nil {
		t.Fatalf("the restore has not suggested the backup that passed: %+v", r)
	}
	manager.MustMuster("backup", "restore", "--yes", "orders", safest[1])
	awaitOrders(t, c, manager)
}

// awaitOrders waits until the service orders serves the backup that has passed its test.
func awaitOrders(t *testing.T, c *fleet.Fleet, n *nodes.Node) {
	t.Helper()
	c.Eventually("orders to serve the backup that has passed", fleet.Converge, func() error {
		page, err := fetchPage(t.Context(), c, n, "http://"+n.Name+":8118", http.Header{})
		if err == nil && page.Body != "content that passed" {
			return fmt.Errorf("the response is %q", page.Body)
		}
		return err
	})
}
