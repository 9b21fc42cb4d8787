package soak

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/pack"
)

const (
	databaseStack  = "shop"
	databaseVolume = databaseStack + "_data"
	databasePort   = 5432
)

// databaseFile is the stack's compose file. It is a format string for the service's name and a version.
const databaseFile = `
services:
  %s:
    image: postgres:checked
    hostname: "v%d-{{.Task.ID}}"
    ports: ["5432:5432"]
    volumes: ["data:/var/lib/postgresql"]
    deploy:
      update_config: {monitor: 0s}
      restart_policy: {delay: 0s}
    x-muster: {drain_timeout: 3s}
volumes:
  data: {}
`

// lockedStart starts Postgres with a lock on a file in the volume. All of the server's processes inherit the lock, so
// the lock is free only when the last process has exited. A server that finds the lock taken records the overlap and
// starts anyway, as it would in a real image, because Postgres's own lock file does not work across PID namespaces.
const lockedStart = `#!/bin/sh
exec 9>>/var/lib/postgresql/checks/lock
flock --nonblock 9 || echo "$(date -u +%T) $(cat /etc/hostname)" >>/var/lib/postgresql/checks/overlaps
exec start
`

// checkedPostgres is a Postgres image that detects a second server on its volume.
func checkedPostgres() pack.Image {
	image := pack.Postgres("postgres:checked")
	image.Packages = append(image.Packages, "util-linux")
	image.Files = append(image.Files,
		pack.File{Path: "/var/lib/postgresql/checks", Mode: fs.ModeDir | 0o755, UID: 900, GID: 900},
		pack.File{Path: "/usr/local/bin/locked-start", Mode: 0o755, Content: lockedStart})
	image.Config.Cmd = []string{"locked-start"}
	return image
}

// database is the stateful workload: Postgres on a named volume, deployed as a stack
// without constraints or sharing options.
type database struct {
	s *soak
	// node is the node that has the data.
	node *nodes.Node
	// name is the service's name in the compose file.
	name    string
	version int
	commits commitLog
}

func (d *database) service() string { return databaseStack + "_" + d.name }

// create deploys the stack for the first time.
func (d *database) create() {
	d.name = "db"
	d.deploy(d.s.Nodes[0])
	d.initialize()
}

// deploy deploys the current compose file without waiting for its tasks.
func (d *database) deploy(by *nodes.Node) {
	d.s.t.Helper()
	file := filepath.Join(d.s.Dir, "compose.yaml")
	d.s.must(os.WriteFile(file, fmt.Appendf(nil, databaseFile, d.name, d.version), 0o644))
	by.MustMuster("stack", "deploy", "--detach", "--prune", "-c", file, databaseStack)
}

// initialize waits for a server on an empty volume and creates the table. No other code creates the table, so
// a server that later starts on an empty volume has no table.
func (d *database) initialize() {
	d.s.t.Helper()
	d.s.Eventually("the new database to accept a table", recoveryTimeout, func() error {
		_, err := d.query(d.s.Nodes[0], "create table if not exists commits (id bigint primary key)")
		return err
	})
	copies := d.copies()
	if len(copies) != 1 {
		d.s.t.Fatalf("the new database has %d data directories, want 1", len(copies))
	}
	d.node = copies[0]
}

// volumeFile returns the path of a file in a node's copy of the volume.
func volumeFile(n *nodes.Node, name string) string {
	return filepath.Join(n.StateDir(), "volumes", databaseVolume, "_data", name)
}

// copies returns the nodes on whose disk Postgres has created a data directory.
func (d *database) copies() []*nodes.Node {
	return slices.DeleteFunc(slices.Clone(d.s.Nodes), func(n *nodes.Node) bool {
		_, err := os.Stat(volumeFile(n, "data/PG_VERSION"))
		return err != nil
	})
}

// checkSingleServer returns nil if the service's current version is the only running server.
func (d *database) checkSingleServer() error {
	d.checkDisks()
	tasks := d.s.Running(d.s.Nodes[0], d.service())
	servers := d.s.PIDs("postgres -c")
	if len(tasks) != 1 || tasks[0].Node != d.node.Name || len(servers) != 1 || len(servers[d.node.Name]) != 1 {
		return fmt.Errorf("want one server on %s, have %v:\n%s", d.node.Name, servers, d.s.Nodes[0].Muster("service", "ps", "--no-trunc", d.service()).Stdout)
	}
	content, err := os.ReadFile(fmt.Sprintf("/proc/%d/root/etc/hostname", servers[d.node.Name][0]))
	if have, want := strings.TrimSpace(string(content)), fmt.Sprintf("v%d-%s", d.version, tasks[0].ID); err == nil && have != want {
		err = fmt.Errorf("the server's hostname is %s, want %s", have, want)
	}
	return err
}

// checkDisks ends the test if two servers have shared the volume, or if a server has
// started on an empty volume of another node.
func (d *database) checkDisks() {
	d.s.t.Helper()
	for _, n := range d.copies() {
		if n != d.node {
			d.s.t.Fatalf("the data is on %s, but Postgres started on an empty volume on %s", d.node.Name, n.Name)
		}
	}
	overlaps, err := os.ReadFile(volumeFile(d.node, "checks/overlaps"))
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	d.s.must(err)
	d.s.t.Fatalf("two servers ran on the volume on %s; the later ones started at:\n%s", d.node.Name, overlaps)
}

// verify fails the test unless the database has every acknowledged row.
func (d *database) verify() {
	d.s.t.Helper()
	acknowledged := d.commits.snapshot()
	var stored []string
	d.s.Eventually("the database to list its rows", recoveryTimeout, func() (err error) {
		if err = d.checkSingleServer(); err == nil {
			stored, err = d.query(d.node, "select id from commits")
		}
		return err
	})
	slices.Sort(stored)
	missing := slices.DeleteFunc(slices.Clone(acknowledged), func(id string) bool {
		_, found := slices.BinarySearch(stored, id)
		return found
	})
	if len(missing) > 0 {
		d.s.t.Fatalf("%d of %d acknowledged rows are missing, first row %s", len(missing), len(acknowledged), missing[0])
	}
}
