package soak

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/pack"
)

const (
	databaseImage  = "postgres:checked"
	databaseTarget = "/var/lib/postgresql"
	serverCommand  = "postgres -c"
)

// lockedStart starts Postgres with a lock on a file in the volume. All of the server's processes inherit the lock, so
// the lock is free only when the last process has exited. A server that finds the lock taken records the overlap and
// starts anyway, as it would in a real image, because Postgres's own lock file does not work across PID namespaces.
const lockedStart = `#!/bin/sh
echo "$VERSION" >/tmp/version
mkdir -p /var/lib/postgresql/checks
exec 9>>/var/lib/postgresql/checks/lock
flock --nonblock 9 || echo "$(date -u +%T) $(cat /etc/hostname)" >>/var/lib/postgresql/checks/overlaps
exec start
`

// checkedPostgres is a Postgres image that detects a second server on its volume.
func checkedPostgres() pack.Image {
	image := pack.Postgres(databaseImage)
	image.Packages = append(image.Packages, "util-linux")
	image.Files = append(image.Files,
		pack.File{Path: "/var/lib/postgresql/checks", Mode: fs.ModeDir | 0o755, UID: 900, GID: 900},
		pack.File{Path: "/usr/local/bin/locked-start", Mode: 0o755, Content: lockedStart})
	image.Config.Cmd = []string{"locked-start"}
	image.Config.Volumes = map[string]struct{}{databaseTarget: {}}
	return image
}

// database is the stateful workload: Postgres on a named volume, without constraints, sharing options or an update
// strategy.
type database struct {
	s *soak
	// node is the node that has the data.
	node     *nodes.Node
	workload *workload
	// port is the workload's port, for the clients.
	port atomic.Int64
	// project names the Compose project, the stack and the Kubernetes namespace.
	project string
	// name is the service's name in the Compose file.
	name string
	// external is true if the Compose file declares the volume as external.
	external bool
	// namespaced is true while the project is a namespace, and therefore cannot be a stack.
	namespaced bool
	version    int
	commits    commitLog
}

func newDatabase(s *soak) *database {
	// A service without tasks keeps the image from being pruned while only a standalone container uses it.
	s.Nodes[0].MustMuster("service", "create", "-q", "--name", "image", "--replicas", "0", databaseImage)
	return &database{s: s, node: s.Nodes[0], project: "shop", name: "db"}
}

func (d *database) service() string { return d.expand(d.workload, "$SERVICE") }

// volume returns the name that a StatefulSet's volume must have. The other workloads can choose theirs.
func (d *database) volume() string { return d.project + "_data-db-0" }

// create starts the database for the first time.
func (d *database) create(w *workload) {
	d.start(w)
	d.initialize()
}

// start creates a workload without waiting for its server.
func (d *database) start(w *workload) {
	d.s.t.Helper()
	if w.isStandalone() {
		d.provideImage(d.node)
	}
	// A stack and a namespace cannot have the same name, and neither can the networks of a stack and a Compose project.
	if w == asStack && d.namespaced {
		d.s.must(d.run(w, "muster stack rm $PROJECT"))
		d.namespaced = false
	}
	if !d.namespaced && (w.isPod() || w == asCompose) {
		d.awaitStackRemoval()
		d.namespaced = w.isPod()
	}
	d.workload = w
	d.port.Store(int64(w.port))
	d.mustRun(w.create)
}

func (d *database) awaitStackRemoval() {
	d.s.t.Helper()
	d.s.Eventually("the stack to be removed", recoveryTimeout, func() error {
		if stacks := d.s.manager(d.node).MustMuster("stack", "ls"); strings.Contains(stacks, d.project) {
			return errors.New(stacks)
		}
		return nil
	})
}

// update replaces the server with a new version.
func (d *database) update() {
	d.s.t.Helper()
	d.version++
	d.mustRun(cmp.Or(d.workload.update, d.workload.create))
}

// initialize waits for a server on an empty volume and creates the table. No other code creates the table, so
// a server that later starts on an empty volume has no table.
func (d *database) initialize() {
	d.s.t.Helper()
	d.s.Eventually("the new database to accept a table", recoveryTimeout, func() error {
		_, err := d.query(d.node, "create table if not exists commits (id bigint primary key)")
		return err
	})
	copies := d.copies()
	if len(copies) != 1 {
		d.s.t.Fatalf("the new database has %d data directories, want 1", len(copies))
	}
	d.node = copies[0]
}

// volumeFile returns the path of a file in a node's copy of the volume.
func (d *database) volumeFile(n *nodes.Node, name string) string {
	return filepath.Join(n.StateDir(), "volumes", d.volume(), "_data", name)
}

// copies returns the nodes on whose disk Postgres has created a data directory.
func (d *database) copies() []*nodes.Node {
	return slices.DeleteFunc(slices.Clone(d.s.Nodes), func(n *nodes.Node) bool {
		_, err := os.Stat(d.volumeFile(n, "data/PG_VERSION"))
		return err != nil
	})
}

// checkSingleServer returns nil if the workload's current version is the only running server.
func (d *database) checkSingleServer() error {
	d.checkDisks()
	servers := d.s.PIDs(serverCommand)
	if len(servers) != 1 || len(servers[d.node.Name]) != 1 {
		return fmt.Errorf("want one server on %s, have %v:\n%s", d.node.Name, servers, d.describe())
	}
	process := fmt.Sprint("/proc/", servers[d.node.Name][0])
	version, err := os.ReadFile(process + "/root/tmp/version")
	if err != nil {
		return err
	}
	if have := strings.TrimSpace(string(version)); have != strconv.Itoa(d.version) {
		return fmt.Errorf("the server has version %s, want %d:\n%s", have, d.version, d.describe())
	}
	if d.workload.isStandalone() {
		return nil
	}
	tasks := d.s.Running(d.s.Nodes[0], d.service())
	cgroups, err := os.ReadFile(process + "/cgroup")
	if err == nil && (len(tasks) != 1 || !strings.Contains(string(cgroups), tasks[0].ID)) {
		return fmt.Errorf("the server is not the service's only task:\n%s", d.describe())
	}
	return err
}

// describe lists the workload's containers or tasks.
func (d *database) describe() string {
	if d.workload.isStandalone() {
		return d.node.Muster("container", "ls", "--all").Stdout
	}
	return d.s.Nodes[0].Muster("service", "ps", "--no-trunc", d.service()).Stdout
}

// awaitCommit waits until the clients have committed more than the given number of rows.
func (d *database) awaitCommit(committed int) {
	d.s.t.Helper()
	d.s.Eventually("the database to acknowledge a commit", recoveryTimeout, func() error {
		if d.commits.count() == committed {
			return errors.New("no new commit")
		}
		return nil
	})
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
	overlaps, err := os.ReadFile(d.volumeFile(d.node, "checks/overlaps"))
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	d.s.must(err)
	d.s.t.Fatalf("two servers ran on the volume on %s; the later ones started at:\n%s", d.node.Name, overlaps)
}

// verify fails the test unless the database has every acknowledged row.
func (d *database) verify() {
	d.s.t.Helper()
	acknowledged := d.commits.required()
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
