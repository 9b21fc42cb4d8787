// Command app is the application of package stacks. The variable PART selects the API, the worker or the migration.
// Each process reports its start to the URL in JOURNAL, and the response names the fault that it must have.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

const (
	schemaQuery = `select coalesce(max(version), 0) from migrations`
	// The migration keeps its connection for two seconds, so that it fails if the database is being replaced.
	migration = `create table if not exists migrations (version int); insert into migrations values (%s); select pg_sleep(2)`
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "app:", err)
		os.Exit(1)
	}
}

func run() error {
	db := new(database)
	schema, _ := db.query(schemaQuery) // empty if the database is down or has no schema
	fault, err := report("start", schema)
	switch {
	case err != nil:
		return err
	case os.Getenv("PART") == "migrate":
		return migrate(db, fault)
	case fault == "crash":
		return errors.New("this version crashes")
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if os.Getenv("PART") == "api" {
		return serve(ctx, db, fault)
	}
	<-ctx.Done()
	return nil
}

// report sends an event to the journal, and returns the response.
func report(event, schema string) (string, error) {
	form := url.Values{"event": {event}, "schema": {schema}}
	for _, name := range []string{"PART", "CODE", "SHARED", "HOSTNAME"} {
		form.Set(name, os.Getenv(name))
	}
	response, err := http.PostForm(os.Getenv("JOURNAL"), form)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

// migrate handles no signal, so a migration that is stopped reports no end.
func migrate(db *database, fault string) error {
	statements, event := fmt.Sprintf(migration, os.Getenv("CODE")), "completed"
	if fault == "crash" {
		statements += "; alter table missing add column price int"
	}
	_, failure := db.query(statements)
	if failure != nil {
		event = "failed"
	}
	_, err := report(event, "")
	return errors.Join(failure, err)
}

func serve(ctx context.Context, db *database, fault string) error {
	server := &http.Server{Addr: ":8080", Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if _, err := db.query(schemaQuery); err != nil || fault == "500" {
			http.Error(w, fmt.Sprintf("fault %q, database error %v", fault, err), http.StatusInternalServerError)
			return
		}
		fmt.Fprintf(w, "code %s, shared %s", os.Getenv("CODE"), os.Getenv("SHARED"))
	})}
	if fault == "localhost" {
		server.Addr = "127.0.0.1:8080"
	}
	failed := make(chan error, 1)
	go func() { failed <- server.ListenAndServe() }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
		return server.Shutdown(context.Background())
	}
}

// database is a connection that is opened again after an error.
type database struct {
	mu   sync.Mutex
	conn *pgconn.PgConn
}

// query runs statements in one transaction, and returns the first value of the first result, if any.
func (d *database) query(statements string) (value string, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if d.conn == nil {
		if d.conn, err = pgconn.Connect(ctx, "postgres://postgres@db/postgres?sslmode=disable&connect_timeout=3"); err != nil {
			return "", err
		}
	}
	results, err := d.conn.Exec(ctx, statements).ReadAll()
	if err != nil {
		_ = d.conn.Close(ctx)
		d.conn = nil
		return "", err
	}
	if rows := results[0].Rows; len(rows) > 0 {
		value = string(rows[0][0])
	}
	return value, nil
}
