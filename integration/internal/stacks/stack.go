package stacks

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/muster/muster/integration/load"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

const (
	commandTimeout = 3 * time.Minute
	// visitInterval is the time between two requests of one visitor. It gives the traffic check enough for a verdict.
	visitInterval = 300 * time.Millisecond
)

// stack is the application of one row. All commands and requests go to the first node.
type stack struct {
	t       *testing.T
	cluster *fleet.Fleet
	name    string
	row     Row
	journal *journal
	// lost is a node whose daemon is down, or nil. Nothing can stop its containers.
	lost *nodes.Node
}

func newStack(t *testing.T, c *fleet.Fleet, index int, row Row) *stack {
	t.Helper()
	s := &stack{t: t, cluster: c, name: fmt.Sprint("shop", index), row: row, journal: startJournal(t, c.Clients[0])}
	t.Cleanup(func() {
		t.Logf("the journal:\n%s", s.journal.history())
		if t.Failed() {
			s.muster("stack", "ps", "--no-trunc", s.name)
		}
		if r := s.muster("stack", "rm", "--volumes", s.name); r.Exit != 0 {
			t.Errorf("stack rm exited with %d", r.Exit)
		}
	})
	return s
}

// command is a run of the client in the background.
type command struct {
	done chan struct{}
	// result is valid once done is closed. It omits the standard output.
	result nodes.Result
	// output has both streams.
	output syncBuffer
}

// syncBuffer can be read while a command writes to it.
type syncBuffer struct {
	mu     sync.Mutex
	buffer bytes.Buffer
}

func (b *syncBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buffer.Write(p)
}

func (b *syncBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buffer.String()
}

// start runs the client. A command that exceeds commandTimeout gets the status -1.
func (s *stack) start(input string, args ...string) *command {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	c, began := &command{done: make(chan struct{})}, time.Now()
	var stderr strings.Builder
	cmd := s.cluster.Nodes[0].MusterCommand(ctx, args...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(input), &c.output, io.MultiWriter(&c.output, &stderr)
	s.t.Cleanup(func() {
		cancel()
		<-c.done
	})
	go func() {
		defer close(c.done)
		err := cmd.Run()
		c.result = nodes.Result{Stderr: stderr.String(), Exit: cmd.ProcessState.ExitCode()}
		s.t.Logf("%s muster %s (%s, error: %v)\n%s", began.Format("15:04:05.000"), strings.Join(args, " "), time.Since(began).Round(time.Second), err, &c.output)
	}()
	return c
}

func (c *command) wait() nodes.Result {
	<-c.done
	return c.result
}

func (c *command) hasExited() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

func (s *stack) muster(args ...string) nodes.Result {
	s.t.Helper()
	return s.start("", args...).wait()
}

func (s *stack) deploy(r release) *command {
	s.t.Helper()
	s.journal.register(r)
	return s.start(s.composeFile(r), "stack", "deploy", "-c", "-", s.name)
}

func (s *stack) url() string { return "http://" + s.name + ".test:80/" }

// startVisitors sends requests from each client host until the test ends.
func (s *stack) startVisitors() {
	for _, host := range s.cluster.Clients {
		dial := fleet.RoundRobin(&host.Namespace, s.cluster.Nodes[0])
		visitor := load.Start(load.Config{URLs: []string{s.url()}, Dial: dial, Interval: visitInterval})
		s.t.Cleanup(func() {
			r := visitor.Stop()
			s.t.Logf("visitor %s: %s", host.Addr, r)
			if r.Failures == r.Requests {
				s.t.Errorf("visitor %s was never served", host.Addr)
			}
		})
	}
}

// checkSite returns nil if ten requests in a row get the page of one of the releases.
func (s *stack) checkSite(releases ...release) error {
	var pages []string
	for _, r := range releases {
		pages = append(pages, r.version(api))
	}
	dial := fleet.RoundRobin(&s.cluster.Clients[0].Namespace, s.cluster.Nodes[0])
	client := &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}, Timeout: 5 * time.Second}
	for range 10 {
		response, err := client.Get(s.url())
		if err != nil {
			return err
		}
		body, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err != nil {
			return err
		}
		if !slices.Contains(pages, string(body)) {
			return fmt.Errorf("the site responds with %s %q, want one of %q", response.Status, body, pages)
		}
	}
	return nil
}
