package schedules

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/internal/volume/scratch"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor/executortest"
)

const (
	insertPeriod = 2 * time.Second
	// A new database writes tableFile first, and controlFile after initTime. It is healthy after healthyTime.
	tableFile, controlFile = "table", "control"
	initTime, healthyTime  = 2 * insertPeriod, 4 * insertPeriod
	// tableSize is large enough that a backup without the table counts as shrunk.
	tableSize = 80 << 10
	// testQuery is the command of the backup tests.
	testQuery = "query"
)

// content is the control file of a database. Like Postgres, the database reads its password from the secret only when
// it initializes an empty volume.
type content struct {
	// Row is the last row. The rows form a tree, as the versions of the ledger do. It is 0 in a volume without a database.
	Row    int
	Logins []string
	// Schema is the newest release that has migrated the data. Older releases cannot use the data.
	Schema int
	// Damage identifies the accident that has deleted the earlier rows, or is 0.
	Damage int
}

// A commit is a content that a server has read at its start, or has written.
type commit struct {
	content
	at    time.Time
	node  *cluster.Node
	start bool
}

// databases simulates the containers of the owner's stacks. Each service web logs in to its stack's database with its
// secret, migrates the schema, and inserts a row in every tick. A backup test queries its scratch copy.
type databases struct {
	cluster *cluster.Cluster
	journal *journal

	mu      sync.Mutex
	parents []int // by row
	// The keys of these maps are volume names.
	initial map[string]content
	history map[string][]commit
	servers map[string]*dbServer
	clients map[string][]webClient
}

type dbServer struct {
	node    *cluster.Node
	taskID  string
	started time.Time
	// initializes is true if the server has found an empty volume.
	initializes bool
	data        content
}

type webClient struct {
	password string
	release  int
}

func (c webClient) connect(to content) error {
	switch {
	case !slices.Contains(to.Logins, c.password):
		return fmt.Errorf("the password is %q, but the database accepts %q", c.password, to.Logins)
	case c.release < to.Schema:
		return fmt.Errorf("release %d runs on the schema of release %d", c.release, to.Schema)
	}
	return nil
}

func newDatabases(c *cluster.Cluster, j *journal) *databases {
	return &databases{cluster: c, journal: j, parents: []int{0}, initial: make(map[string]content), history: make(map[string][]commit)}
}

// start runs the simulation until stop is called.
func (d *databases) start(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		time.Sleep(137 * time.Nanosecond) // see startClients
		for ticks := time.Tick(insertPeriod); ; {
			select {
			case <-ctx.Done():
				return
			case <-ticks:
				d.locked(d.tick)
			}
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

func (d *databases) locked(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f()
}

func (d *databases) tick() {
	servers := make(map[string]*dbServer)
	d.clients = make(map[string][]webClient)
	for _, n := range d.cluster.Nodes {
		answerTests(n)
		for _, c := range cluster.Containers(n) {
			stack, role, _ := strings.Cut(c.Task.GetServiceName(), "_")
			volume := stack + "_data"
			switch s := d.servers[volume]; {
			case role == "web":
				d.clients[volume] = append(d.clients[volume], d.clientOf(c))
			case servers[volume] != nil:
				d.journal.report(violation(errSecondWriter, "two servers use %s", volume))
			case s != nil && s.taskID == c.Task.GetId():
				servers[volume] = s
			default:
				servers[volume] = d.open(n, c.Task.GetId(), volume)
			}
		}
	}
	d.servers = servers
	for volume, s := range servers {
		d.serve(volume, s)
	}
}

func (d *databases) clientOf(c cluster.Container) webClient {
	secret := c.Task.GetFiles()[0]
	password, _ := d.cluster.State().FileContent(secret.GetFileId(), secret.GetRevision()) // no login without a manager
	_, tag, _ := strings.Cut(pod.Main(c.Task.GetSpec()).GetImage(), ":")
	release, _ := strconv.Atoi(tag)
	return webClient{string(password), release}
}

// readContent returns the zero value if the directory has no database.
func readContent(dir string) (c content) {
	if data, err := os.ReadFile(filepath.Join(dir, controlFile)); err == nil {
		_ = json.Unmarshal(data, &c)
	}
	return c
}

// answerTests lets the query of a backup test fail if its scratch copy lacks the rows.
func answerTests(n *cluster.Node) {
	for _, id := range n.Runtime.Running() {
		if !scratch.IsTask(id) {
			continue
		}
		copies, _ := filepath.Glob(cluster.VolumeDir(n, ".tasks/"+id+"/0/scratch/*"))
		for _, dir := range copies {
			if c := readContent(dir); c.Row == 0 || c.Damage != 0 {
				n.Runtime.Change(id, executortest.Behaviour{Failing: testQuery})
			}
		}
	}
}

// open starts a server. It never serves a volume whose initialization was interrupted.
func (d *databases) open(n *cluster.Node, taskID, volume string) *dbServer {
	dir := cluster.VolumeDir(n, volume)
	files, err := os.ReadDir(dir)
	d.journal.report(err)
	s := &dbServer{node: n, taskID: taskID, started: time.Now(), initializes: len(files) == 0, data: readContent(dir)}
	d.history[volume] = append(d.history[volume], commit{s.data, time.Now(), n, true})
	if s.initializes {
		d.writeTable(volume, s, tableSize)
	}
	return s
}

func (d *databases) serve(volume string, s *dbServer) {
	if s.data.Row == 0 {
		if s.initializes && time.Since(s.started) >= initTime {
			s.data = d.initial[volume]
			d.insert(volume, s)
		}
		return
	}
	for _, c := range d.clients[volume] {
		if c.connect(s.data) == nil {
			s.data.Schema = c.release
			d.insert(volume, s)
		}
	}
}

// insert commits a row, together with the other changes of the server's data.
func (d *databases) insert(volume string, s *dbServer) {
	d.parents = append(d.parents, s.data.Row)
	s.data.Row = len(d.parents) - 1
	data, _ := json.Marshal(s.data)
	d.journal.report(os.WriteFile(filepath.Join(cluster.VolumeDir(s.node, volume), controlFile), data, 0o600))
	d.history[volume] = append(d.history[volume], commit{s.data, time.Now(), s.node, false})
}

func (d *databases) writeTable(volume string, s *dbServer, size int) {
	d.journal.report(os.WriteFile(filepath.Join(cluster.VolumeDir(s.node, volume), tableFile), make([]byte, size), 0o600))
}

// The following methods are for the owner's goroutine.

// administer calls f for a volume's server, and commits its changes.
func (d *databases) administer(volume string, f func(*dbServer)) {
	d.locked(func() {
		d.tick()
		if s := d.servers[volume]; s != nil {
			f(s)
			d.insert(volume, s)
		}
	})
}

// edit changes a running database, as an administrator's statement does.
func (d *databases) edit(volume string, f func(*content)) {
	d.administer(volume, func(s *dbServer) { f(&s.data) })
}

// damage deletes all rows. The volume shrinks only if the table's file is truncated too.
func (d *databases) damage(volume string, shrinks bool) {
	d.administer(volume, func(s *dbServer) {
		s.data.Row, s.data.Damage = 0, len(d.parents)
		if shrinks {
			d.writeTable(volume, s, 0)
		}
	})
}

// reimport fills a damaged database again.
func (d *databases) reimport(volume string) {
	d.administer(volume, func(s *dbServer) {
		s.data.Damage = 0
		d.writeTable(volume, s, tableSize)
	})
}

// commits returns a volume's history, which continues across restores, removals and clusters.
func (d *databases) commits(volume string) (all []commit) {
	d.locked(func() { all = slices.Clip(d.history[volume]) })
	return all
}

func (d *databases) current(volume string) (last commit) {
	if all := d.commits(volume); len(all) > 0 {
		last = all[len(all)-1]
	}
	return last
}

// lastRow returns the newest row of any database.
func (d *databases) lastRow() (row int) {
	d.locked(func() { row = len(d.parents) - 1 })
	return row
}

// contains reports whether the content that ends with a row has an earlier row.
func (d *databases) contains(last, row int) bool {
	d.locked(func() {
		for last > row {
			last = d.parents[last]
		}
	})
	return last == row
}

// client returns the password and the release of a running application.
func (d *databases) client(volume string) (last webClient) {
	d.locked(func() {
		for _, c := range d.clients[volume] {
			last = c
		}
	})
	return last
}

// status reports whether a volume's database and all of its clients run, and returns the error of a client.
func (d *databases) status(volume string) (running bool, err error) {
	d.locked(func() {
		s := d.servers[volume]
		running = s != nil && s.data.Row != 0 && len(d.clients[volume]) == 1
		if running {
			err = d.clients[volume][0].connect(s.data)
		}
	})
	return running, err
}
