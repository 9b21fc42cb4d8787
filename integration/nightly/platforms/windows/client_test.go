package windows

import (
	"testing"

	"github.com/muster/muster/integration/internal/guest"
	"github.com/muster/muster/integration/internal/laptop"
	"github.com/muster/muster/integration/internal/story"
)

func TestWindowsClient(t *testing.T) { guest.WindowsClient(t) }

// TestWindowsSetsUpServers follows the README to one server and then to three.
func TestWindowsSetsUpServers(t *testing.T) {
	l := laptop.New(t)
	l.UseWindows()
	story.WantOutput(t, l.Follow("../README.md"), `ignoring "credsStore"`, "node2 joined the cluster as a manager", "node3 joined the cluster as a manager")
	l.AwaitSite(l.Nodes[2])
}
