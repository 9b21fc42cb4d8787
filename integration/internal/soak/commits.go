package soak

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/muster/muster/integration/nodes"
)

const queryTimeout = 5 * time.Second

// commitLog records the rows whose commit Postgres has acknowledged.
type commitLog struct {
	lastID atomic.Int64

	mu        sync.Mutex
	rows      []row
	rollbacks []rollback
	total     int // including the rows of discarded databases
}

// row is an acknowledged commit. The nodes and the test share one clock.
type row struct {
	id                          string
	serverStarted, acknowledged time.Time
}

// rollback is a return to an earlier capture of the volume.
type rollback struct{ captured, ordered time.Time }

// mayLose reports whether a server from before the rollback acknowledged the row after the capture. In a partition, such a
// server continues to acknowledge rows while its successor runs.
func (b rollback) mayLose(r row) bool {
	return r.serverStarted.Before(b.ordered) && r.acknowledged.After(b.captured)
}

// insert commits one new row and records it if the server acknowledges the commit.
func (l *commitLog) insert(conn *pgconn.PgConn) error {
	id := strconv.FormatInt(l.lastID.Add(1), 10)
	column, err := execute(conn, "insert into commits values ("+id+") returning (extract(epoch from pg_postmaster_start_time()) * 1000)::bigint")
	if err != nil {
		return err
	}
	started, err := strconv.ParseInt(column[0], 10, 64)
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rows = append(l.rows, row{id, time.UnixMilli(started), time.Now()})
	l.total++
	return nil
}

// required returns the IDs of the rows that the database must have.
func (l *commitLog) required() (ids []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.rows {
		if !slices.ContainsFunc(l.rollbacks, func(b rollback) bool { return b.mayLose(r) }) {
			ids = append(ids, r.id)
		}
	}
	return ids
}

// giveUp records that the database is about to return to a capture.
func (l *commitLog) giveUp(captured time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rollbacks = append(l.rollbacks, rollback{captured, time.Now()})
}

// discard drops the rows of a database whose disk was destroyed on purpose.
func (l *commitLog) discard() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rows = nil
}

func (l *commitLog) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.total
}

// write inserts rows until stop is called. One client keeps a single session open through the node that has
// the data, so it continues to use a server that is being replaced. The other client reconnects for each row,
// through each node in turn, so it reaches the replacement.
func (d *database) write() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	wait := func(delay time.Duration) bool {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(delay):
			return true
		}
	}
	// Errors are expected while nodes fail: a row without an acknowledgment may or may not exist.
	session := func(through *nodes.Node, more func() bool) {
		conn, err := d.connect(through)
		if err != nil {
			return
		}
		defer disconnect(conn)
		for d.commits.insert(conn) == nil && more() {
			continue
		}
	}
	var wg sync.WaitGroup
	first := d.node
	wg.Go(func() {
		for wait(100 * time.Millisecond) {
			session(first, func() bool { return wait(100 * time.Millisecond) })
		}
	})
	wg.Go(func() {
		for i := 0; wait(300 * time.Millisecond); i++ {
			session(d.s.Nodes[i%len(d.s.Nodes)], func() bool { return false })
		}
	})
	return func() { cancel(); wg.Wait() }
}

// connect opens a session from outside the cluster, through a node's published port.
func (d *database) connect(through *nodes.Node) (*pgconn.PgConn, error) {
	config, err := pgconn.ParseConfig(fmt.Sprintf("host=%s port=%d user=postgres sslmode=disable", through.Addr, d.port.Load()))
	if err != nil {
		return nil, err
	}
	config.DialFunc = d.s.Clients[1].Dial
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	return pgconn.ConnectConfig(ctx, config)
}

func disconnect(conn *pgconn.PgConn) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	conn.Close(ctx)
}

// query runs one statement in a new session and returns the first column.
func (d *database) query(through *nodes.Node, statement string) ([]string, error) {
	conn, err := d.connect(through)
	if err != nil {
		return nil, err
	}
	defer disconnect(conn)
	return execute(conn, statement)
}

func execute(conn *pgconn.PgConn, statement string) (column []string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), queryTimeout)
	defer cancel()
	results, err := conn.Exec(ctx, statement).ReadAll()
	if err != nil {
		return nil, err
	}
	for _, row := range results[0].Rows {
		column = append(column, string(row[0]))
	}
	return column, nil
}
