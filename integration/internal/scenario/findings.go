package scenario

import (
	"io"
	"maps"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/muster/muster/integration/cluster"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
)

// Findings returns the findings as CODE:SUBJECT, separated by spaces.
func (o Operator) Findings() string {
	got := o.Nodes["m1"].Muster(o.T().Context(), "findings", "--format", "{{.Code}}:{{.Subject}}")
	return strings.Join(strings.Fields(got.Out+got.Err), " ")
}

// KeepFindings checks that the list does not change for a while.
func (o Operator) KeepFindings(d time.Duration, want string) {
	o.T().Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second) {
		if got := o.Findings(); got != want {
			o.T().Fatalf("findings: %q, want %q", got, want)
		}
	}
}

// AwaitFindings waits until [Operator.Findings] returns want, and checks that the list then stays the same.
func (o Operator) AwaitFindings(want string) {
	o.T().Helper()
	for end := time.Now().Add(25 * time.Second); o.Findings() != want && time.Now().Before(end); {
		time.Sleep(time.Second)
	}
	o.KeepFindings(10*time.Second, want)
}

// ExpectWorst follows the findings for a while, and compares the most severe one as "SEVERITY CODE".
func (o Operator) ExpectWorst(d time.Duration, want string) {
	o.T().Helper()
	var worst string
	for end := time.Now().Add(d); time.Now().Before(end) && !strings.HasPrefix(worst, "error"); time.Sleep(3 * time.Second) {
		got := o.Nodes["m1"].Muster(o.T().Context(), "findings", "--format", "{{.Severity}} {{.Code}}: {{.Cause}}")
		if got.Out+got.Err != "" {
			worst = got.Out + got.Err
		}
	}
	if got, _, _ := strings.Cut(worst, ":"); got != want {
		o.T().Errorf("the worst findings are %q, want %q", worst, want)
	}
}

// ExpectSent waits for the notifications, and checks how many have a text.
func (o Operator) ExpectSent(hook *Webhook, text string, want int) {
	o.T().Helper()
	time.Sleep(45 * time.Second)
	if got := hook.Count(text); got != want {
		o.T().Fatalf("%q was sent %d times, want %d: %s", text, got, want, hook.Bodies)
	}
}

// ExpectSilenced checks which subjects have a finding, and whether it is silenced.
func (o Operator) ExpectSilenced(want map[string]bool) {
	o.T().Helper()
	got := make(map[string]bool)
	for line := range strings.FieldsSeq(o.RunWithInput("m1", "", "findings --format {{.Subject}}={{.Silence}}", 0, "")) {
		subject, silenceID, _ := strings.Cut(line, "=")
		got[subject] = silenceID != ""
	}
	if !maps.Equal(got, want) {
		o.T().Fatalf("silenced: %v, want %v; the findings are %s", got, want, o.Findings())
	}
}

// Webhook records the bodies of the requests that it accepts. It rejects all requests while Broken is set.
type Webhook struct {
	http.Server
	URL    string
	Broken atomic.Bool

	mu     sync.Mutex
	Bodies []byte
}

// ServeWebhook starts a receiver of notifications on a host.
func ServeWebhook(c *cluster.Cluster, host string) *Webhook {
	l, addr, err := cluster.Listen(c.Nodes[host], 8080)
	if err != nil {
		c.T().Fatal(err)
	}
	h := &Webhook{URL: "http://" + addr + "/hunter2"}
	h.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if h.Broken.Load() || r.URL.Path != "/hunter2" {
			http.Error(w, r.URL.Path, http.StatusBadGateway)
			return
		}
		h.mu.Lock()
		defer h.mu.Unlock()
		h.Bodies = append(h.Bodies, body...)
	})
	go func() { _ = h.Serve(l) }()
	return h
}

// Text returns the bodies of the accepted requests.
func (h *Webhook) Text() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return string(h.Bodies)
}

// Count returns how often the accepted requests contain a text.
func (h *Webhook) Count(text string) int { return strings.Count(h.Text(), text) }

// Outcomes is a short name for the counts of a route's responses.
type Outcomes = routestatspb.Outcomes
