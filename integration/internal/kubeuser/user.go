package kubeuser

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/terminal"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/kubectl"
)

// Timeout is the flag that limits kubectl's and Helm's waits.
const Timeout = "--timeout=90s"

// User is a user of a cluster's Kubernetes API.
type User struct {
	*kubectl.Client

	T     *testing.T
	Fleet *fleet.Fleet
}

// Expect runs kubectl, and fails the test unless it succeeds with output that matches the pattern.
func (k *User) Expect(pattern string, args ...string) {
	k.T.Helper()
	if out := k.Must(args...); !regexp.MustCompile(pattern).MatchString(out) {
		k.T.Fatalf("kubectl %s printed\n%s\nwant %s", strings.Join(args, " "), out, pattern)
	}
}

// Await repeats a kubectl command until its output or its error matches the pattern.
func (k *User) Await(pattern string, args ...string) {
	k.T.Helper()
	nodes.Eventually(k.T, "kubectl "+strings.Join(args, " "), fleet.Converge, func() error {
		if r := k.Run("", args...); !regexp.MustCompile(pattern).MatchString(r.Stdout + r.Stderr) {
			time.Sleep(300 * time.Millisecond) // kubectl is expensive to start
			return fmt.Errorf("got %s%s, want %s", r.Stdout, r.Stderr, pattern)
		}
		return nil
	})
}

// AwaitPage waits until the first node serves a page at address (:PORT/PATH) that matches the pattern.
func (k *User) AwaitPage(address, pattern string) {
	k.T.Helper()
	nodes.Eventually(k.T, address, fleet.Converge, func() error {
		body, err := k.Fleet.Clients[0].Get("http://" + k.Fleet.Nodes[0].Addr.String() + address)
		if err == nil && !regexp.MustCompile(pattern).MatchString(body) {
			return fmt.Errorf("got %q, want %s", body, pattern)
		}
		return err
	})
}

// Console starts a client program, such as kubectl or k9s, in a terminal.
func (k *User) Console(program string, args ...string) *terminal.Session {
	k.T.Helper()
	return terminal.Start(k.T, func(ctx context.Context) *exec.Cmd { return k.Command(ctx, program, args...) })
}
