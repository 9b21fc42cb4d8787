package upgrade

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/load"
	"github.com/muster/muster/integration/nodes/fleet"
)

// RunFirstExample runs the README's Docker commands on an existing cluster, which the spare host joins.
func RunFirstExample(t *testing.T, c *fleet.Fleet) {
	t.Helper()
	first, dir := c.Nodes[0], t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte("FROM nginx:latest\nCOPY Dockerfile /\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	first.MustMuster("build", "-t", "web:1.0", dir)
	first.MustMuster("run", "-d", "-p", "8080:80", "web:1.0")
	c.Spare[0].Start()
	c.Join(c.Spare[0], "worker")
	first.MustMuster("service", "create", "--replicas", "3", "--name", "web-server", "-p", "8111:80", "web:1.0")
	c.Eventually("the container and the replicas to respond", fleet.Converge, func() error {
		_, err := c.Clients[0].Get("http://" + first.Addr.String() + ":8080/quiet")
		return errors.Join(err, story.RespondsEverywhere(c, slices.Concat(c.Nodes, c.Spare), 8111, 3))
	})
}

// updateFirstExample updates the service of [RunFirstExample] with the default settings, under load.
func updateFirstExample(c *fleet.Fleet) {
	gently := load.Config{Clients: 1, Pause: 20 * time.Millisecond, Status: http.StatusOK}
	traffic := c.Request(slices.Concat(c.Nodes, c.Spare), ":8111/quiet", gently, gently)
	c.Nodes[0].MustMuster("service", "update", "--env-add", "VERSION=2", "web-server")
	c.AwaitRunning("web-server", 3)
	traffic.None()
}
