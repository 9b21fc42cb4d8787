package stacks

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
)

// The kinds of event. Only a migration reports its end.
const (
	started   = "start"
	completed = "completed"
	failed    = "failed"
)

var (
	errOldSchema        = errors.New("code started on an older schema")
	errMigrationStopped = errors.New("a migration was stopped")
)

// event is a report of one of the application's processes.
type event struct {
	at                   time.Time
	kind, part, hostname string
	release              release
	// schema is the version in the database at a start, or 0 if the process could not read it.
	schema int
}

func (e event) String() string {
	text := fmt.Sprintf("%s %s (%s) in %s: %s", e.at.Format("15:04:05.000"), e.part, e.release.version(e.part), e.hostname, e.kind)
	if e.schema > 0 {
		text += fmt.Sprint(" on schema ", e.schema)
	}
	return text
}

// journal is an HTTP server that records the events of one stack, and assigns each new process its fault.
type journal struct {
	url string

	mu     sync.Mutex
	events []event
	faults map[string]Fault // by the version of the API
	// resume blocks the migrations that start while it is open.
	resume chan struct{}
}

func startJournal(t *testing.T, host *nodes.Client) *journal {
	t.Helper()
	listener := story.Try(host.Listen(t.Context(), host.Addr.String()+":0")).Must(t)
	j := &journal{url: "http://" + listener.Addr().String(), faults: make(map[string]Fault), resume: make(chan struct{})}
	close(j.resume)
	server := &http.Server{Handler: j}
	go func() { _ = server.Serve(listener) }() // returns when the server is closed
	t.Cleanup(func() { _ = server.Close() })
	return j
}

func (j *journal) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	e := event{at: time.Now(), kind: r.FormValue("event"), part: r.FormValue("PART"), hostname: r.FormValue("HOSTNAME")}
	e.release, e.schema = releaseOf(r.FormValue), number(r.FormValue("schema"))
	j.mu.Lock()
	j.events = append(j.events, e)
	fault, resume := j.faults[e.release.version(api)], j.resume
	j.mu.Unlock()
	if e.part == migrate {
		select {
		case <-resume:
		case <-r.Context().Done():
		}
	}
	if fault.part == e.part {
		_, _ = io.WriteString(w, fault.kind)
	}
}

// releaseOf returns the settings that a process has in its variables.
func releaseOf(variable func(name string) string) release {
	return release{code: number(variable("CODE")), database: number(variable("DATABASE")), shared: number(variable("SHARED"))}
}

// number returns 0 for a value that is not set.
func number(text string) int {
	n, _ := strconv.Atoi(text)
	return n
}

// register makes the processes of a release have its fault.
func (j *journal) register(r release) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.faults[r.version(api)] = r.fault
}

// blockMigrations keeps new migrations running until the returned function is called.
func (j *journal) blockMigrations() (unblock func()) {
	j.mu.Lock()
	defer j.mu.Unlock()
	resume := make(chan struct{})
	j.resume = resume
	return sync.OnceFunc(func() { close(resume) })
}

func (j *journal) history() history {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Clone(j.events)
}

// history is a list of events, oldest first.
type history []event

func (h history) String() string {
	var lines []string
	for _, e := range h {
		lines = append(lines, e.String())
	}
	return strings.Join(lines, "\n")
}

// latest returns the kind of the last event of a service's version, or "".
func (h history) latest(part string, r release) string {
	for _, e := range slices.Backward(h) {
		if e.part == part && e.release.version(part) == r.version(part) {
			return e.kind
		}
	}
	return ""
}

// check returns the violations of the rules about migrations. No migration may be running.
func (h history) check() (err error) {
	migrated := 0
	for i, e := range h {
		isEnd := func(later event) bool { return later.hostname == e.hostname && later.kind != started }
		schema := e.schema
		if schema == 0 {
			schema = migrated
		}
		switch {
		case e.kind == completed:
			migrated = max(migrated, e.release.code)
		case e.kind == started && e.part == migrate && !slices.ContainsFunc(h[i:], isEnd):
			err = errors.Join(err, fmt.Errorf("%w: %s", errMigrationStopped, e))
		case e.part != migrate && schema < e.release.code:
			err = errors.Join(err, fmt.Errorf("%w: %s", errOldSchema, e))
		}
	}
	return err
}
