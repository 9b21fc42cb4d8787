package schedules

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/muster/muster/integration/cluster"
)

const (
	// handoverTime limits how long a node that reaches the managers may keep an old writer running.
	handoverTime = 30 * time.Second
	// stopTime is how long a server continues to commit after the stop signal.
	stopTime = 2 * tickPeriod
)

// volumes are the volumes of the database. The file "rows" in the first one has a line for each row. The second one
// has a single file, which is named after the last row.
var volumes = []string{"data", "wal"}

// A version is the content of the database, identified by its last row. A restore starts a branch from an earlier
// version, so the versions form a tree. Its root is the empty volume.
type version int

const emptyVolume version = 0

// ledger simulates a database server in each container of the service db, and a client that commits a row on each
// server in every tick. It checks each start of a server against the acknowledged rows.
type ledger struct {
	journal *journal
	workers hosts

	mu      sync.Mutex
	parents []version // by version
	servers map[process]version
	// home is the node with the current copy, and head is the version of that copy.
	home *host
	head version
	// heads has the period in which each version may have been the head.
	heads []headPeriod
	// superseded has the copies that a command has replaced with one on another node.
	superseded map[*host]*oldCopy
	offer      *offer
}

type process struct {
	host *host
	pid  uint32
}

type headPeriod struct {
	version version
	period
}

type oldCopy struct {
	version version
	since   time.Time
	// fenced is true after a failover.
	fenced bool
}

// An offer allows a running command to change the volume's content or node.
type offer struct {
	// node gets the data. If it is nil, any node but the current one does.
	node *host
	// accepts is called with the ledger locked.
	accepts func(version) bool
	// moves is true if the old copy is deleted. fences is true for a failover.
	moves, fences bool

	at    time.Time
	taken bool
}

func newLedger(j *journal, workers hosts) *ledger {
	return &ledger{journal: j, workers: workers, parents: []version{emptyVolume}, superseded: make(map[*host]*oldCopy)}
}

func (l *ledger) tick() {
	l.mu.Lock()
	defer l.mu.Unlock()
	running := make(map[process]version)
	for _, h := range l.workers {
		for _, c := range cluster.Containers(h.Node) {
			if c.Task.GetServiceName() != "db" {
				continue
			}
			p := process{h, c.Pid}
			v, known := l.servers[p]
			if !known {
				v = l.start(h)
			}
			running[p] = v
		}
	}
	l.servers = running
	l.checkWriters()
	for p, v := range running {
		if v != emptyVolume {
			l.commit(p, v)
		}
	}
}

// start reads the files of a new server.
func (l *ledger) start(h *host) version {
	if l.heads == nil { // the first deployment
		l.home = h
		l.setHead(emptyVolume, time.Now())
	}
	files := make(map[string]string)
	for _, name := range volumes {
		entries, _ := os.ReadDir(cluster.VolumeDir(h.Node, name)) // a missing file fails the comparison
		for _, e := range entries {
			content, _ := os.ReadFile(filepath.Join(cluster.VolumeDir(h.Node, name), e.Name()))
			files[name+"/"+e.Name()] = string(content)
		}
	}
	v, err := l.identify(files)
	switch old := l.superseded[h]; {
	case err != nil:
		l.journal.report(violation(errWrongData, "a server starts on %s: %v", h.Name, err))
	case l.adopt(h, v):
	case old == nil:
		l.journal.report(violation(errWrongData, "a server starts on %s with the rows up to %d, but %s", h.Name, v, l.describe()))
	case old.fenced || !h.is(cutOff):
		// A node that is cut off cannot know of a restore elsewhere. It does know that its volume has a standby.
		l.journal.report(violation(errSecondWriter, "a server starts on the superseded copy on %s", h.Name))
	}
	if h.is(cutOff) {
		l.journal.reach(startedCutOff)
	}
	return v
}

func (l *ledger) describe() string {
	if l.home == nil {
		return "the volume's node is lost"
	}
	return fmt.Sprintf("%s has acknowledged row %d", l.home.Name, l.head)
}

// adopt reports whether a copy is the current one, or becomes the current one under the offer.
func (l *ledger) adopt(h *host, v version) bool {
	of := l.offer
	if of == nil || of.node != h && (of.node != nil || h == l.home) || !of.accepts(v) {
		return h == l.home && v == l.head
	}
	if h != l.home && l.home != nil && !of.moves {
		l.superseded[l.home] = &oldCopy{l.head, time.Now(), of.fences}
	}
	delete(l.superseded, h)
	l.home, of.node, of.taken = h, h, true
	l.setHead(v, of.at)
	return true
}

func (l *ledger) setHead(v version, since time.Time) {
	if len(l.heads) > 0 {
		l.heads[len(l.heads)-1].end = time.Now()
	}
	l.head, l.heads = v, append(l.heads, headPeriod{v, period{start: since}})
}

// checkWriters allows one server on the current copy. The server of a superseded copy may continue until its node
// reaches a manager.
func (l *ledger) checkWriters() {
	var writers []string
	for p := range l.servers {
		switch old := l.superseded[p.host]; {
		case old != nil && p.host.wasAway(time.Now().Add(-handoverTime), time.Now()):
			l.journal.reach(oldWriterRuns)
		case old != nil && !old.fenced && time.Since(old.since) <= handoverTime:
			writers = append(writers, p.host.Name) // it is stopping, so its successor must wait
		case p.host != l.home:
			l.journal.report(violation(errSecondWriter, "a server still runs on %s, but %s", p.host.Name, l.describe()))
		default:
			writers = append(writers, p.host.Name)
		}
	}
	if len(writers) > 1 {
		l.journal.report(violation(errSecondWriter, "servers run on %v", writers))
	}
}

// commit adds a row to the version that a server has in memory.
func (l *ledger) commit(p process, parent version) {
	v := version(len(l.parents))
	l.parents = append(l.parents, parent)
	path := func(volume, name string) string { return filepath.Join(cluster.VolumeDir(p.host.Node, volume), name) }
	f, err := os.OpenFile(path("data", "rows"), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err == nil {
		_, err = fmt.Fprintln(f, v)
		err = errors.Join(err, f.Close())
	}
	if parent == emptyVolume {
		err = errors.Join(err, os.WriteFile(path("wal", fmt.Sprint(v)), []byte("log"), 0o600))
	} else {
		err = errors.Join(err, os.Rename(path("wal", fmt.Sprint(parent)), path("wal", fmt.Sprint(v))))
	}
	if err != nil {
		l.journal.report(violation(errWrongData, "the files have changed under the server on %s: %v", p.host.Name, err))
	}
	l.servers[p] = v
	if old := l.superseded[p.host]; old != nil {
		old.version = v
	} else {
		l.setHead(v, time.Now())
	}
}

// identify returns the version that has exactly these files.
func (l *ledger) identify(files map[string]string) (version, error) {
	if len(files) == 0 {
		return emptyVolume, nil
	}
	rows := strings.Fields(files["data/rows"])
	last := 0
	if len(rows) > 0 {
		last, _ = strconv.Atoi(rows[len(rows)-1]) // a damaged row fails the comparison
	}
	var want []string
	for v := version(min(max(last, 0), len(l.parents)-1)); v != emptyVolume; v = l.parents[v] {
		want = append(want, fmt.Sprintln(v))
	}
	slices.Reverse(want)
	if !maps.Equal(files, map[string]string{"data/rows": strings.Join(want, ""), fmt.Sprint("wal/", last): "log"}) {
		return emptyVolume, fmt.Errorf("the files %v, with %d rows up to row %d, are from no single instant", slices.Sorted(maps.Keys(files)), len(rows), last)
	}
	return version(last), nil
}

// wasHead returns the versions that the volume may have had between two times.
func (l *ledger) wasHead(from, to time.Time) (found []version) {
	for _, h := range l.heads {
		if (&periods{h.period}).overlap(from, to) {
			found = append(found, h.version)
		}
	}
	return found
}

// The following methods are for the operator's goroutine.

func locked[T any](l *ledger, f func() T) T {
	l.mu.Lock()
	defer l.mu.Unlock()
	return f()
}

func (l *ledger) update(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

func (l *ledger) node() *host      { return locked(l, func() *host { return l.home }) }
func (l *ledger) current() version { return locked(l, func() version { return l.head }) }

func (l *ledger) between(from, to time.Time) []version {
	return locked(l, func() []version { return l.wasHead(from, to) })
}

// oldCopy returns the superseded copy on a host, or nil.
func (l *ledger) oldCopy(h *host) *oldCopy {
	return locked(l, func() *oldCopy {
		if old := l.superseded[h]; old != nil {
			return new(*old)
		}
		return nil
	})
}

func (l *ledger) runsOn(h *host) bool {
	return locked(l, func() bool {
		return slices.ContainsFunc(slices.Collect(maps.Keys(l.servers)), func(p process) bool { return p.host == h })
	})
}

// contains reports whether v has all rows of part.
func (l *ledger) contains(v, part version) bool {
	return locked(l, func() bool {
		for v > part {
			v = l.parents[v]
		}
		return v == part
	})
}

// initialize commits the first row on an empty volume.
func (l *ledger) initialize() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for p, v := range l.servers {
		if p.host == l.home && v == emptyVolume {
			l.commit(p, v)
		}
	}
}

// deleteFiles empties the current copy, as a wrong script would. The server then stops committing.
func (l *ledger) deleteFiles() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for p := range l.servers {
		if p.host == l.home {
			l.servers[p] = emptyVolume
		}
	}
	data, wal := cluster.VolumeDir(l.home.Node, "data"), cluster.VolumeDir(l.home.Node, "wal")
	err := errors.Join(os.Remove(filepath.Join(data, "rows")), os.Remove(filepath.Join(wal, fmt.Sprint(l.head))))
	l.setHead(emptyVolume, time.Now())
	return err
}

// destroy records that the copy on a host no longer exists.
func (l *ledger) destroy(h *host) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.superseded, h)
	if l.home == h {
		l.home = nil
		l.setHead(emptyVolume, time.Now())
	}
}
