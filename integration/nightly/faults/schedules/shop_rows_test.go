package schedules

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/proto/pod"
)

// shopRows models the programs of the stack shop. The services db and notes acknowledge a row every second. A damaging
// version of db or of the migration deletes the database's rows, once.
type shopRows struct {
	mu   sync.Mutex
	last int
	// orders are the acknowledged rows of db, and notes those of the anonymous volumes.
	orders, notes []string
	// damaging is keyed by the pinned image.
	damaging map[string]bool
	// damagedBy has the images that have deleted rows since the last recovery. A postponed migration can be a second one.
	damagedBy []string
	violation error
}

// run models the containers until done is closed.
func (m *shopRows) run(tr *trial, done <-chan struct{}) {
	for {
		select {
		case <-done:
			return
		case <-time.After(time.Second):
			m.tick(tr)
		}
	}
}

func (m *shopRows) tick(tr *trial) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var ordersFile string
	var writers []string
	for _, n := range tr.nodes {
		for _, c := range cluster.Containers(n) {
			switch image := pinnedImage(c); c.Task.GetServiceName() {
			case "shop_db":
				ordersFile, writers = rowsFile(n, "shop_data"), append(writers, image)
				m.orders = m.insert(m.orders, ordersFile)
			case "shop_notes":
				m.notes = m.insert(m.notes, rowsFile(n, ".tasks/"+c.Task.GetId()+"/0/volume"))
			case "shop_migrate":
				writers = append(writers, image)
			}
		}
	}
	for _, image := range writers {
		if m.damaging[image] && ordersFile != "" {
			m.damaging[image] = false
			m.damagedBy = append(m.damagedBy, image)
			m.violation = errors.Join(m.violation, os.Truncate(ordersFile, 0))
		}
	}
}

// insert appends a new row to a file, and acknowledges it if the write succeeds.
func (m *shopRows) insert(acknowledged []string, file string) []string {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return acknowledged
	}
	defer f.Close()
	m.last++
	if _, err := fmt.Fprintln(f, m.last); err != nil {
		return acknowledged
	}
	return append(acknowledged, fmt.Sprint(m.last))
}

// between calls f between two ticks.
func (m *shopRows) between(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

func pinnedImage(c cluster.Container) string {
	return pod.Pinned(c.Task.GetImages(), pod.Main(c.Task.GetSpec()).GetImage())
}

func rowsFile(n *cluster.Node, volume string) string {
	return filepath.Join(cluster.VolumeDir(n, volume), "rows")
}

// storedRows returns the rows in the volumes of the nodes.
func storedRows(nodes []*cluster.Node, names ...string) (rows []string) {
	for _, n := range nodes {
		for _, name := range names {
			data, _ := os.ReadFile(rowsFile(n, name)) // most nodes lack the volume
			rows = append(rows, strings.Fields(string(data))...)
		}
	}
	return rows
}

// expectStored returns errRowMissing unless the volumes have all the rows.
func expectStored(rows []string, nodes []*cluster.Node, names ...string) error {
	stored := slices.Sorted(slices.Values(storedRows(nodes, names...)))
	for _, row := range rows {
		if _, found := slices.BinarySearch(stored, row); !found {
			return fmt.Errorf("%w: row %s is not in %q", errRowMissing, row, names)
		}
	}
	return nil
}
