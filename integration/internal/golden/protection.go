package golden

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/releases"
)

const (
	// goldenRepositories is the archive of the backup destination, which is the directory "backups" of the rack.
	goldenRepositories = "backups.tar.gz"
	// goldenHook is the path of the receiver's URL.
	goldenHook = "/hook/k3y"
)

// extractRepositories resets the backup destination to the files that the release wrote.
func extractRepositories(t *testing.T, c *fleet.Fleet, release releases.Release) {
	t.Helper()
	story.MustRunAtRepoRoot(t, `rm -rf "$2/backups"; tar --extract --numeric-owner --file "$1" -C "$2"`, release.Golden(goldenRepositories), c.Dir)
}

// checkSnapshotAndBackup restores the stored snapshot and backup of the volume ledger, and adds a backup to its
// repository.
func checkSnapshotAndBackup(t *testing.T, manager *nodes.Node) {
	t.Helper()
	manager.MustMuster("volume", "snapshot", "restore", "--to", "from-snapshot", "ledger", "first")
	manager.MustMuster("volume", "backups", "restore", "--to", "from-backup", "ledger")
	for _, source := range []string{"snapshot", "backup"} {
		if archive := manager.MustMuster("volume", "backup", "from-"+source); !strings.Contains(archive, "content of the "+source) {
			t.Errorf("the volume that was restored from the %s contains %q", source, strings.ReplaceAll(archive, "\x00", ""))
		}
	}
	manager.MustMuster("volume", "backups", "create", "ledger")
	manager.MustMuster("volume", "backups", "check", "ledger")
}

// awaitLedger waits until the service ledger responds through n with the content of the given copy of its volume.
func awaitLedger(t *testing.T, c *fleet.Fleet, n *nodes.Node, source string) {
	t.Helper()
	c.Eventually("ledger to serve the content of its "+source, fleet.Converge, func() error {
		page, err := fetchPage(t.Context(), c, n, "http://"+n.Name+":8115", http.Header{})
		if err == nil && page.Body != "content of the "+source {
			return fmt.Errorf("the response is %q", page.Body)
		}
		return err
	})
}

// goldenReceiver returns the address of the notification receiver.
func goldenReceiver(c *fleet.Fleet) string { return c.Clients[0].Addr.String() + ":8080" }

// notifiedNodes has the latest status of the finding node-unreachable that the receiver got, by node name.
type notifiedNodes struct{ status sync.Map }

// listenForNotifications runs the receiver until the test ends.
func listenForNotifications(t *testing.T, c *fleet.Fleet) *notifiedNodes {
	t.Helper()
	notified, mux := new(notifiedNodes), http.NewServeMux()
	mux.HandleFunc("POST "+goldenHook, func(w http.ResponseWriter, r *http.Request) {
		var message struct {
			Findings []struct {
				Status, Code string
				Subject      struct{ Name string }
			}
		}
		if err := json.NewDecoder(r.Body).Decode(&message); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
		}
		for _, f := range message.Findings {
			if f.Code == "node-unreachable" {
				notified.status.Store(f.Subject.Name, f.Status)
			}
		}
	})
	listener := story.Try(c.Clients[0].Listen(t.Context(), goldenReceiver(c))).Must(t)
	t.Cleanup(func() { listener.Close() })
	go func() { _ = http.Serve(listener, mux) }()
	return notified
}

// await waits until the latest notification about a node reports that the node is down.
func (n *notifiedNodes) await(c *fleet.Fleet, node string) {
	c.Eventually("a notification that "+node+" is down", fleet.Converge, func() error {
		if status, _ := n.status.Load(node); status != "started" {
			return fmt.Errorf("the status of the finding is %v", status)
		}
		return nil
	})
}
