package data

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// rowServer is a script that serves HTTP. Each request appends a row to the volume, and returns the number of rows.
const rowServer = `mkdir -p /tmp/cgi-bin; cd /tmp
printf '#!/bin/sh\necho row >>/d/rows; echo; wc -l </d/rows\n' >cgi-bin/add; chmod +x cgi-bin/add; echo ok >index.html
exec httpd -f -r `

// protectedWriter is a service that runs rowServer on a volume of the same name.
type protectedWriter struct {
	*fleet.Fleet
	name string
	port uint16
	// rows is the number of acknowledged rows.
	rows int
}

// startProtectedWriter starts the service on the second node, with a standby on the third.
func startProtectedWriter(c *fleet.Fleet, name string, port uint16, flags ...string) *protectedWriter {
	manager, onSource := c.Nodes[0], "node.hostname=="+c.Nodes[1].Name
	create := []string{
		"service", "create", "-q", "--name", name, "--constraint", onSource, "--publish", fmt.Sprint(port, ":80"),
		"--stop-grace-period", "1s", "--mount", "source=" + name + ",target=/d",
	}
	manager.MustMuster(append(append(create, flags...), "busybox", "sh", "-c", rowServer+name)...)
	manager.MustMuster("service", "update", "-q", "--constraint-rm", onSource, name)
	manager.MustMuster("volume", "update", "--standby", c.Nodes[2].Name, "--standby-interval", "5s", "--failover-after", "10s", name)
	return &protectedWriter{Fleet: c, name: name, port: port}
}

// awaitArmed waits for two rounds, which leaves both nodes the time to confirm the lease.
func (w *protectedWriter) awaitArmed() {
	story.AwaitStandbyRound(w.Fleet, w.name, time.Now())
	story.AwaitStandbyRound(w.Fleet, w.name, time.Now())
}

// addRow returns an error unless the service acknowledges a row, and has all earlier ones.
func (w *protectedWriter) addRow(t *testing.T) error {
	t.Helper()
	manager := w.Nodes[0]
	url := fmt.Sprintf("http://%s/cgi-bin/add", netip.AddrPortFrom(manager.Addr, w.port))
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	resp, err := manager.HTTP(false).Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	if rows, _ := strconv.Atoi(strings.TrimSpace(string(body))); rows <= w.rows {
		return fmt.Errorf("%s has %q rows after a new one, but had acknowledged %d", w.name, body, w.rows)
	}
	w.rows++
	return nil
}

// signal sends a signal to the service's processes on the source.
func (w *protectedWriter) signal(t *testing.T, sig unix.Signal) {
	t.Helper()
	pids := w.PIDs("httpd -f -r " + w.name)[w.Nodes[1].Name]
	if len(pids) == 0 {
		t.Fatalf("%s has no process on its first node", w.name)
	}
	for _, pid := range pids {
		_ = unix.Kill(pid, sig) // the child of a request may have exited
	}
}

func (w *protectedWriter) awaitFailover() { w.AwaitRunning(w.name, 1, w.Nodes[0], w.Nodes[1]) }

// TestFailoverFromAHungRuntime freezes containerd under two writers. Their volumes stay for as long as the writers serve,
// and fail over once one is killed and the other hangs.
func TestFailoverFromAHungRuntime(t *testing.T) {
	const healthyFor = 45 * time.Second // a check's command gets 30 s to start, and a failover would follow 10 s later
	c := fleet.Start(t, 3, 1)
	c.Load(pack.Busybox("busybox:latest"))
	source := c.Nodes[1]
	killed := startProtectedWriter(c, "killed", 8001, "--health-cmd", "true", "--health-interval", "1s", "--health-timeout", "3s", "--health-retries", "1")
	stuck := startProtectedWriter(c, "stuck", 8002, "--health-http", "80/", "--health-interval", "1s", "--health-timeout", "3s")
	stuck.awaitArmed()
	runtime, err := source.Process("containerd")
	if err == nil {
		err = unix.Kill(runtime.PID, unix.SIGSTOP)
	}
	if err != nil {
		t.Fatal(err)
	}

	for end := time.Now().Add(healthyFor); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
		for _, w := range []*protectedWriter{killed, stuck} {
			if err := w.addRow(t); err != nil {
				t.Fatalf("a write failed although %s was running: %v", w.name, err)
			}
		}
	}

	oldWriter := nodes.NamespaceOf(c.PIDs("httpd -f -r stuck")[source.Name][0])
	dialFromOldWriter := func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		conn, err := oldWriter.Dial(ctx, "tcp", netip.AddrPortFrom(c.Nodes[0].Addr, killed.port).String())
		if err != nil {
			return err
		}
		return conn.Close()
	}
	if err := dialFromOldWriter(); err != nil {
		t.Fatalf("a writer that serves cannot connect: %v", err)
	}

	killed.signal(t, unix.SIGKILL)
	stuck.signal(t, unix.SIGSTOP)
	killed.awaitFailover()
	c.Eventually("the new writer to have all rows", fleet.Converge, func() error { return killed.addRow(t) })
	stuck.awaitFailover()

	stuck.signal(t, unix.SIGCONT)
	if dialFromOldWriter() == nil {
		t.Error("the old writer is not fenced")
	}

	if err := unix.Kill(runtime.PID, unix.SIGCONT); err != nil {
		t.Fatal(err)
	}
	c.AwaitReady(3)
	c.Eventually("the old writer to stop", fleet.Converge, func() error {
		if left := c.PIDs("httpd -f -r ")[source.Name]; len(left) > 0 {
			return fmt.Errorf("the processes %v run", left)
		}
		return nil
	})
}

// TestFailoverFromARuntimeThatCannotStart damages containerd's database in a power cut. The node returns before the
// failover is due, but can start no container.
func TestFailoverFromARuntimeThatCannotStart(t *testing.T) {
	c := fleet.Start(t, 3, 1)
	c.Load(pack.Busybox("busybox:latest"))
	source := c.Nodes[1]
	w := startProtectedWriter(c, "db", 8001)
	c.Nodes[0].MustMuster("volume", "update", "--failover-after", "20s", w.name)
	c.Eventually("a row", fleet.Converge, func() error { return w.addRow(t) })
	w.awaitArmed()

	source.Kill()
	database := filepath.Join(source.StateDir(), "containerd", "root", "io.containerd.metadata.v1.bolt", "meta.db")
	if err := os.WriteFile(database, make([]byte, 1<<16), 0o600); err != nil {
		t.Fatal(err)
	}
	source.Start()
	w.awaitFailover()
	c.Eventually("the new writer to have all rows", fleet.Converge, func() error { return w.addRow(t) })
}
