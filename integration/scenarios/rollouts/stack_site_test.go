package rollouts

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/pod"
)

// visitedStack is a test fixture: the stack shop, and a visitor of its route shop.test.
type visitedStack struct {
	*cluster.Cluster
	ctx context.Context
	// failed counts the visitor's failed requests.
	failed *atomic.Int64
}

// withVisitedStack deploys a Compose file, and then calls f.
func withVisitedStack(t *testing.T, file string, f func(s visitedStack)) {
	t.Helper()
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		s := visitedStack{c, ctx, new(atomic.Int64)}
		s.deploy(0, file)
		f(s)
	})
}

// visit sends a request at each interval until the returned function is called. It returns after the first 10 s.
func (s visitedStack) visit(interval time.Duration) (stop func()) {
	visiting, cancel := context.WithCancel(s.ctx)
	var visitor sync.WaitGroup
	visitor.Go(func() {
		for i := 0; wait.Sleep(visiting, interval); i++ {
			if cluster.Request(s.Nodes["m1"], "shop.test", i) != http.StatusOK {
				s.failed.Add(1)
			}
		}
	})
	time.Sleep(10 * time.Second)
	return func() {
		cancel()
		visitor.Wait()
	}
}

// run runs a command that must exit with the given status, and returns its output.
func (s visitedStack) run(status int, input, line string) string {
	s.T().Helper()
	out := s.Nodes["m1"].MusterWith(s.ctx, input, strings.Fields(line)...)
	if out.Status != status {
		s.T().Fatalf("%s: got the exit status %d, want %d:\n%s%s", line, out.Status, status, out.Out, out.Err)
	}
	return out.Out + out.Err
}

func (s visitedStack) deploy(status int, file string) string {
	s.T().Helper()
	return s.run(status, file, "stack deploy --timeout 5m -c - shop")
}

// expectImages checks the sorted images of a service's serving tasks.
func (s visitedStack) expectImages(service string, want ...string) {
	s.T().Helper()
	var got []string
	for _, t := range s.Serving(service) {
		got = append(got, pod.Main(t.GetSpec()).GetImage())
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		s.T().Errorf("%s runs %q, want %q", service, got, want)
	}
}

func (s visitedStack) expectFailed(most int64) {
	s.T().Helper()
	if failed := s.failed.Load(); failed > most {
		s.T().Errorf("%d requests failed, want at most %d", failed, most)
	}
}

func (s visitedStack) expectText(out string, parts ...string) {
	s.T().Helper()
	for _, part := range parts {
		if !strings.Contains(out, part) {
			s.T().Errorf("the output lacks %q:\n%s", part, out)
		}
	}
}
