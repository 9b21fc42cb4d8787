package findings

import (
	"cmp"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
	"github.com/muster/muster/internal/wait"
)

const observedDashboard = "https://127.0.0.1:2378"

// observedCluster is a manager and two workers with the published service web, a dashboard, metrics and a receiver.
type observedCluster struct {
	*fleet.Fleet
	t           *testing.T
	registryDir string
	// web connects from the manager's host, and is signed in to the dashboard.
	web *http.Client

	mu       sync.Mutex
	received []notifiedFinding
}

type notifiedFinding struct {
	Status, Code, Cause, Remedy string
	Commands                    []string
	Subject                     struct{ Kind, Name string }
}

func startObservedCluster(t *testing.T) *observedCluster {
	t.Helper()
	c, tokenFile := &observedCluster{t: t, registryDir: t.TempDir()}, filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(tokenFile, []byte(metricsToken), 0o600); err != nil {
		t.Fatal(err)
	}
	c.Fleet = fleet.Make(nodes.Build(t, nodes.Config{Nodes: 3, Disk: 96 << 20, Flags: []string{
		"--registry-dir", c.registryDir, "--dashboard-addr", ":2378", "--metrics-addr", ":9323", "--metrics-token-file", tokenFile,
	}}), t, 1)
	manager := c.Nodes[0]
	c.Load(pack.Busybox("busybox:latest"), manager)

	l, err := c.Clients[0].Listen(t.Context(), c.Clients[0].Addr.String()+":80")
	if err != nil {
		t.Fatal(err)
	}
	receiver := &http.Server{Handler: http.HandlerFunc(c.receive)}
	go func() { _ = receiver.Serve(l) }()
	t.Cleanup(func() { _ = receiver.Close() })
	manager.MustMuster("notify", "add", "test", "--url", "http://"+l.Addr().String())
	if err := c.sh(manager, "create web --update-monitor 0s --constraint node.hostname==node1 -p 8111:80 busybox httpd -f")(); err != nil {
		t.Fatal(err)
	}

	jar, _ := cookiejar.New(nil)
	c.web = &http.Client{Jar: jar, Transport: &http.Transport{DialContext: manager.Dial, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}}
	_, form, _ := strings.Cut(strings.TrimSpace(manager.MustMuster("dashboard")), "/login?")
	header := http.Header{"Origin": {observedDashboard}, "Content-Type": {"application/x-www-form-urlencoded"}}
	if _, err := c.fetch(http.MethodPost, observedDashboard+"/login", header, form); err != nil {
		t.Fatal(err)
	}
	return c
}

func (c *observedCluster) receive(_ http.ResponseWriter, r *http.Request) {
	var message struct{ Findings []notifiedFinding }
	if err := json.NewDecoder(r.Body).Decode(&message); err != nil {
		c.t.Error(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	isStanding := func(f notifiedFinding) bool { return strings.Contains(f.Cause, standingName) }
	c.received = append(c.received, slices.DeleteFunc(message.Findings, isStanding)...)
}

func (c *observedCluster) notifications() []notifiedFinding {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.received
}

func (c *observedCluster) fetch(method, url string, header http.Header, body string) (string, error) {
	r, err := http.NewRequestWithContext(c.t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	r.Header = header
	response, err := c.web.Do(r)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s", url, response.Status)
	}
	return string(page), err
}

func (c *observedCluster) sh(n *nodes.Node, script string) func() error {
	return func() error { return story.RunOn(c.t.Context(), n, script) }
}

// nodeOf returns the subject of a node's fault, and otherwise the manager.
func (c *observedCluster) nodeOf(f stagedFault) *nodes.Node {
	return c.Nodes[max(0, slices.IndexFunc(c.Nodes, func(n *nodes.Node) bool { return f.subject == "node "+n.Name }))]
}

// views returns a function for each view that applies to a fault, which reads that view.
func (c *observedCluster) views(f stagedFault) map[string]func() (string, error) {
	views := map[string]func() (string, error){
		"dashboard": func() (string, error) { return c.fetch(http.MethodGet, observedDashboard+"/health", http.Header{}, "") },
		"metrics": func() (string, error) {
			return c.fetch(http.MethodGet, "https://127.0.0.1:9323/metrics", http.Header{"Authorization": {"Bearer " + metricsToken}}, "")
		},
	}
	add := func(n *nodes.Node, lines ...string) {
		for _, line := range lines {
			views[line+" on "+n.Name] = func() (string, error) {
				r, err := n.Run(n.MusterCommand(c.t.Context(), strings.Fields(line)...))
				if r.Stdout == "" {
					err = errors.Join(err, errors.New(r.Stderr))
				}
				return r.Stdout + r.Stderr, err
			}
		}
	}
	add(c.Nodes[0], "findings", "swarm health", "info")
	for _, object := range []string{f.subject, f.why} {
		if kind, name, _ := strings.Cut(object, " "); kind == "node" || kind == "service" {
			add(c.Nodes[0], kind+" why --format {{.Cause}} "+name)
		}
	}
	if strings.HasPrefix(f.subject, "node ") {
		add(c.Nodes[0], "node ls")
		if !f.remote {
			add(c.nodeOf(f), "findings", "node doctor", "info")
		}
	}
	return views
}

// check stages a fault and applies its remedy. Each must be reported within the limit.
func (c *observedCluster) check(t *testing.T, f stagedFault, limit time.Duration) {
	t.Helper()
	before := len(c.notifications())
	if err := f.stage(); errors.Is(err, errors.ErrUnsupported) {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
	started := c.await(t, f, "started", before, limit)
	t.Logf("%+v", started)
	isSubject := strings.HasPrefix(started.Subject.Kind+" "+started.Subject.Name, f.subject) || started.Subject.Name == f.peer
	if !isSubject || !strings.Contains(started.Remedy, f.advice) {
		t.Errorf("want the subject %s and the advice %q", f.subject, f.advice)
	}
	if f.fix == nil {
		f.fix = c.sh(c.nodeOf(f), cmp.Or(strings.Join(started.Commands, "\n"), "false"))
	}
	if got := c.notifications()[before:]; len(got) != 1 {
		t.Errorf("received before the remedy: %+v", got)
	}
	before = len(c.notifications())
	if err := f.fix(); err != nil {
		t.Error(err)
	}
	c.await(t, f, "ended", before, limit)
	if got, left := c.notifications()[before:], c.remaining(); len(got) != 1 || left != "" {
		t.Errorf("received after the remedy: %+v\nremaining: %s", got, left)
	}
	if f.cleanUp != nil {
		if err := f.cleanUp(); err != nil {
			t.Error(err)
		}
	}
}

// await waits until the receiver and all views have a fault's status. It skips the first notifications, and returns the
// matching one. A failure is not fatal, because the following faults need the remedy.
func (c *observedCluster) await(t *testing.T, f stagedFault, status string, skip int, limit time.Duration) notifiedFinding {
	t.Helper()
	start, timeout := time.Now(), min(limit*3/2, fleet.Converge)
	n, err := wait.Retry(t.Context(), wait.Exact(time.Second/4, time.Second/4), timeout, func() (notifiedFinding, error) {
		for _, n := range c.notifications()[skip:] {
			if n.Code == f.code && n.Status == status {
				return n, nil
			}
		}
		return notifiedFinding{}, errors.New("no notification")
	})
	if err != nil {
		t.Errorf("%s: %v", status, err)
	}
	notified := time.Since(start)
	var reading sync.WaitGroup
	for name, read := range c.views(f) {
		reading.Go(func() {
			out, err := wait.Retry(t.Context(), wait.Exact(time.Second, 4*time.Second), max(timeout-notified, 1), func() (string, error) {
				out, err := read()
				out = strings.ReplaceAll(out, standingName+" is unhealthy", standingName) // "unhealthy" is also a code
				if err == nil && strings.Contains(out, f.code) != (status == "started") {
					err = errors.New("the view disagrees")
				}
				return out, err
			})
			if err != nil {
				t.Errorf("%s: %s: %v:\n%.500s", status, name, err, out)
			}
		})
	}
	reading.Wait()
	t.Logf("%s: notified after %.0f s, all views read after %.0f s", status, notified.Seconds(), time.Since(start).Seconds())
	if time.Since(start) > limit {
		t.Errorf("%s: the limit is %s", status, limit)
	}
	return n
}
