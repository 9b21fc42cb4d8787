package database

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"sync/atomic"

	"github.com/muster/muster/integration/nodes"
)

// window is the number of transactions that are sent ahead, so that the database is never idle.
const window = 4

// Writer commits numbered transactions until it is stopped or loses its connection.
type Writer struct {
	db     *DB
	last   atomic.Int64
	cancel context.CancelFunc
	// done is closed once err is set.
	done chan struct{}
	err  error
}

// Write starts a writer, which continues after the database's last transaction. Run only one at a time.
func (db *DB) Write() *Writer {
	db.t.Helper()
	last := db.number("select coalesce(max(id), 0) from ledger;")
	ctx, cancel := context.WithCancel(context.Background())
	w := &Writer{db: db, cancel: cancel, done: make(chan struct{})}
	w.last.Store(int64(last))
	go func() {
		defer close(w.done)
		w.err = w.run(ctx)
	}()
	db.t.Cleanup(func() { w.Stop() })
	return w
}

func (w *Writer) run(ctx context.Context) error {
	var stderr strings.Builder
	cmd := w.db.node.MusterCommand(ctx, "exec", "-i", w.db.target, "sql")
	cmd.Stderr = &stderr
	in, errIn := cmd.StdinPipe()
	out, errOut := cmd.StdoutPipe()
	if err := errors.Join(errIn, errOut, cmd.Start()); err != nil {
		return err
	}
	err := w.commit(in, out)
	w.cancel()
	_ = cmd.Wait()
	return fmt.Errorf("%w: %s", err, &stderr)
}

func (w *Writer) commit(in io.Writer, out io.Reader) error {
	for next := w.last.Load() + 1; ; next++ {
		if _, err := fmt.Fprintf(in, transaction, next, rand.N(accounts)); err != nil {
			return err
		}
		if next-w.last.Load() < window {
			continue
		}
		var acknowledged int64
		if _, err := fmt.Fscanln(out, &acknowledged); err != nil {
			return err
		}
		w.last.Store(acknowledged)
	}
}

// Committed waits for a new commit, and returns the number of the last acknowledged transaction.
func (w *Writer) Committed() int {
	w.db.t.Helper()
	before := w.last.Load()
	nodes.Eventually(w.db.t, w.db.target+" to commit", timeout, func() error {
		select {
		case <-w.done:
			w.db.t.Fatalf("the writer of %s has stopped: %v", w.db.target, w.err)
		default:
		}
		if w.last.Load() <= before+window {
			return errors.New("no new commit")
		}
		return nil
	})
	return int(w.last.Load())
}

// Stop stops the writer, and returns the number of the last acknowledged transaction. A few later ones may still commit.
func (w *Writer) Stop() int {
	w.cancel()
	<-w.done
	return int(w.last.Load())
}
