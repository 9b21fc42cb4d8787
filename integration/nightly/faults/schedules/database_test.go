package schedules

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/muster/muster/integration/cluster"
)

const (
	// dataVolume is the volume of the database.
	dataVolume = "s_data"
	// commitPeriod is how often the client commits a row on each server.
	commitPeriod = 50 * time.Millisecond
	rowSize      = 8
)

var (
	errTwoWriters  = errors.New("two writers")
	errEmptyVolume = errors.New("a server started on an empty volume")
	errRowMissing  = errors.New("an acknowledged row is missing")
)

// database models a database server in every container of the cluster, and a client with a session to each
// server. Like a real server, a modeled server reads its file once and then appends at the offset that it has
// in memory. As a result, two servers on one volume overwrite each other's rows.
type database struct {
	nodes []*cluster.Node

	mu      sync.Mutex
	servers map[string]*server // by container ID
	// acknowledged counts the commits. The rows are numbered from 0.
	acknowledged uint64
	violations   map[error]error // the first violation of each kind
}

type server struct {
	file string
	end  int64
}

// startDatabase runs the model until stop is called.
func startDatabase(nodes []*cluster.Node) (db *database, stop func()) {
	db = &database{nodes: nodes, violations: make(map[error]error)}
	var wg sync.WaitGroup
	done := make(chan struct{})
	wg.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(commitPeriod):
				db.tick()
			}
		}
	})
	return db, func() { close(done); wg.Wait() }
}

func (db *database) tick() {
	db.mu.Lock()
	defer db.mu.Unlock()
	running := make(map[string]*server)
	var names []string
	for _, n := range db.nodes {
		for _, id := range n.Runtime.Running() {
			names = append(names, id+" on "+n.Name)
			if running[id] = db.servers[id]; running[id] == nil {
				file := filepath.Join(cluster.VolumeDir(n, dataVolume), "rows")
				running[id] = &server{file: file, end: db.verify(file)}
			}
		}
	}
	if db.servers = running; len(running) > 1 {
		db.violate(errTwoWriters, names)
	}
	for _, s := range running {
		if err := s.commit(db.acknowledged); err != nil {
			db.violate(errRowMissing, err)
			continue
		}
		db.acknowledged++
	}
}

func (s *server) commit(row uint64) error {
	f, err := os.OpenFile(s.file, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	n, err := f.WriteAt(binary.BigEndian.AppendUint64(nil, row), s.end)
	s.end += int64(n)
	return errors.Join(err, f.Close())
}

// verify checks that a file has every acknowledged row, and returns its size.
func (db *database) verify(file string) int64 {
	data, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) && db.acknowledged > 0 {
		db.violate(errEmptyVolume, file)
	}
	stored := make(map[uint64]bool)
	for rest := data; len(rest) >= rowSize; rest = rest[rowSize:] {
		stored[binary.BigEndian.Uint64(rest)] = true
	}
	for row := range db.acknowledged {
		if !stored[row] {
			db.violate(errRowMissing, fmt.Sprintf("row %d of %d in %s", row, db.acknowledged, file))
			break
		}
	}
	return int64(len(data))
}

func (db *database) violate(kind error, detail any) {
	if db.violations[kind] == nil {
		db.violations[kind] = fmt.Errorf("%s %w: %v", time.Now().Format("15:04:05.000"), kind, detail)
	}
}

// check reads the files of the running servers, and returns the violations so far.
func (db *database) check() (all error) {
	db.mu.Lock()
	defer db.mu.Unlock()
	for _, s := range db.servers {
		db.verify(s.file)
	}
	for _, err := range db.violations {
		all = errors.Join(all, err)
	}
	return all
}

func (db *database) commits() uint64 {
	db.mu.Lock()
	defer db.mu.Unlock()
	return db.acknowledged
}
