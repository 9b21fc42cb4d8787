package soak

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"sync"
	"time"

	"github.com/muster/muster/integration/nodes"
)

// checkNoErrors returns nil if no manager lists a finding with the severity "error".
func (s *soak) checkNoErrors() error {
	for _, n := range s.Nodes[:managers] {
		if r := n.Muster("findings", "--format", "{{.Severity}} {{.Code}} {{.Subject}}: {{.Cause}}"); r.Exit != 0 || regexp.MustCompile(`(?m)^error `).MatchString(r.Stdout) {
			return fmt.Errorf("findings on %s printed: %s%s", n.Name, r.Stdout, r.Stderr)
		}
	}
	return nil
}

// longOutage cuts off the database's node for a minute. A finding must name the database, and the outage must not be
// announced as ended.
func longOutage(s *soak, n *nodes.Node) {
	s.db.require(isScheduled)
	start := time.Now()
	n.Isolate()
	defer n.Heal()
	time.Sleep(time.Minute)
	s.Eventually("a finding to name the database", recoveryTimeout, func() error {
		r := s.manager(n).Muster("findings", "--format", "{{.Subject}} {{.Cause}}")
		if !regexp.MustCompile(`\b` + regexp.QuoteMeta(s.db.service()) + `\b`).MatchString(r.Stdout) {
			return errors.New(r.Stdout + r.Stderr)
		}
		return nil
	})
	s.Eventually("the receiver to have an open finding of "+n.Name, recoveryTimeout, func() error { return s.inbox.checkOpen(n.Name, start) })
}

// inbox is a receiver of notifications on a client's host.
type inbox struct {
	mu       sync.Mutex
	received []notification
}

type notification struct {
	ID, Status, Code string
	Subject          struct{ Name string }
	StartedAt        time.Time `json:"started_at"`
}

func newInbox(s *soak) *inbox {
	in, on := new(inbox), s.Clients[0]
	l, err := on.Listen(s.t.Context(), ":8099")
	s.must(err)
	server := &http.Server{Handler: in}
	go func() { _ = server.Serve(l) }()
	s.t.Cleanup(func() { _ = server.Close() })
	s.Nodes[0].MustMuster("notify", "add", "soak", "--url", fmt.Sprintf("http://%s:8099", on.Addr))
	return in
}

func (in *inbox) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var message struct{ Findings []notification }
	if err := json.NewDecoder(r.Body).Decode(&message); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	in.received = append(in.received, message.Findings...)
}

// checkOpen returns nil if the receiver has an open finding that a node is unreachable, and no such finding has both
// started and ended since a time.
func (in *inbox) checkOpen(node string, since time.Time) error {
	in.mu.Lock()
	defer in.mu.Unlock()
	open := false
	for _, n := range in.received {
		if n.Subject.Name != node || n.Code != "node-unreachable" && n.Code != "daemon-stopped" && n.Code != "node-disconnected" {
			continue
		}
		if open = n.Status == "started"; !open && n.StartedAt.After(since) {
			return fmt.Errorf("%s has ended during the outage", n.Code)
		}
	}
	if !open {
		return fmt.Errorf("received %v", in.received)
	}
	return nil
}
