package services

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestAutoscale checks that a service scales up with CPU usage and scales to zero despite its
// health checks. A single request, by port or by name, wakes it and gets a response.
func TestAutoscale(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 2, 1)
	manager, worker := c.Nodes[0], c.Nodes[1]
	c.Load(pack.Busybox("busybox:latest"), manager)
	dir := t.TempDir()
	calm := filepath.Join(dir, "calm")
	manager.MustMuster("network", "create", "back")
	create := func(name string, on *nodes.Node, args ...string) {
		t.Helper()
		manager.MustMuster(append([]string{
			"service", "create", "-d", "--name", name, "--network", "back", "--constraint", "node.hostname==" + on.Name, "--stop-grace-period", "0s",
		}, args...)...)
	}
	scaled := func(to int, reason string) {
		t.Helper()
		c.Eventually(fmt.Sprint(to, " replicas"), fleet.Converge, func() error {
			all := manager.MustMuster("service", "autoscale", "--format", "{{range .Decisions}}|{{.To}} {{.Reason}}{{end}}", "web")
			if !strings.HasPrefix(all[strings.LastIndex(all, "|")+1:], fmt.Sprint(to, " ", reason)) {
				return errors.New(manager.MustMuster("service", "autoscale", "web"))
			}
			return nil
		})
	}
	asleep := func() {
		t.Helper()
		scaled(0, "it gets no connections")
		c.Eventually("the worker to hold connections", fleet.Converge, func() error {
			_, err := worker.Output(t.Context(), "nft", "list", "chain", "ip", "muster", "v_hold")
			return err
		})
		// Lengthen the scale-down window, so that the next replica runs until its request completes, even on a slow
		// host.
		manager.MustMuster("service", "autoscale", "--down-window", "1h", "web")
	}
	create("client", worker, "busybox:latest", "sleep", "3600")
	create("web", manager, "-p", "8080:80", "--limit-cpu", "0.25", "--health-tcp", "80", "--health-interval", "250ms", "--health-retries", "100",
		"--mount", "type=bind,target=/www,source="+dir, "busybox:latest",
		"sh", "-c", "until [ -e /www/calm ]; do :; done & exec httpd -f -h /www")

	manager.MustMuster("service", "autoscale", "--max", "2", "--cpu", "5", "--interval", "1s", "web")
	scaled(2, "cpu at")
	if err := os.WriteFile(calm, []byte("hello"), 0o644); err != nil {
		t.Fatal(err)
	}
	manager.MustMuster("service", "autoscale", "--min", "0", "--cpu", "0", "--connections", "1", "--down-window", "0s", "web")
	asleep()

	ctx, cancel := context.WithTimeout(t.Context(), 3*fleet.Converge)
	defer cancel()
	start := time.Now()
	conn, err := manager.Dial(ctx, "tcp", worker.Addr.String()+":8080")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	t.Logf("the first connection was held for %v", time.Since(start))
	scaled(1, "a connection is waiting on node "+worker.Name)
	c.Eventually("the connection to be counted", fleet.Converge, func() error {
		if got := manager.MustMuster("service", "autoscale", "web"); !strings.Contains(got, "connections at 1 ") {
			return errors.New(got)
		}
		return nil
	})
	context.AfterFunc(ctx, func() { conn.Close() })
	_, _ = io.WriteString(conn, "GET /calm HTTP/1.0\r\n\r\n") // the read detects any failure
	if got, err := io.ReadAll(conn); !strings.HasSuffix(string(got), "hello") {
		t.Errorf("request through the published port: %q, %v; want hello", got, err)
	}
	conn.Close()

	manager.MustMuster("service", "autoscale", "--down-window", "0s", "web")
	asleep()
	c.AwaitRunning("client", 1)
	if got, err := c.Inside(worker, "sleep 3600").Run(ctx, "wget", "-qO-", "http://web/calm"); err != nil || !strings.Contains(got, "hello") {
		t.Errorf("request by service name: %q, %v; want hello", got, err)
	}
}
