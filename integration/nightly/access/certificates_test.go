package access

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/dispatcher/rpcerror"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// TestCertificates bootstraps a cluster with a real cfssl, rotates its root in every way, and tries
// the attacks in integration/ATTACKS.md that need a real content store.
func TestCertificates(t *testing.T) {
	t.Parallel()
	needs.Programs(t, "cfssl", "curl")
	rack := nodes.New(t, 2)
	rack.Start()
	manager, worker := rack.Nodes[0], rack.Nodes[1]
	join := func() nodes.Result {
		return worker.Muster("swarm", "join", "--token", strings.TrimSpace(manager.MustMuster("swarm", "join-token", "-q", "worker")), manager.Addr.String())
	}
	first := newCFSSL(t, "first", `{"algo":"ecdsa","size":256}`)
	manager.MustMuster("swarm", "init", "--advertise-addr", manager.Addr.String(), "--tls-san", "localhost",
		"--external-ca", first.serve(t, manager, "8888")+",cacert="+first.path("ca.pem"))
	if r := join(); r.Stderr != "" {
		t.Fatal(r)
	}
	elsewhere := first.serve(t, manager, "8890")

	t.Run("another address", func(t *testing.T) {
		story.FailsWith(t, manager.Muster("swarm", "update", "--external-ca", "protocol=cfssl,url=https://127.0.0.1:1/sign"), "127.0.0.1:1")
		manager.MustMuster("swarm", "update", "--external-ca", elsewhere)
	})

	t.Run("rotations", func(t *testing.T) {
		const connected = "connected to the cluster"
		sessions := strings.Count(worker.LogTail(1000), connected) // a join opens more than one
		own, second := newCFSSL(t, "own", `{"algo":"rsa","size":2048}`), newCFSSL(t, "second", `{"algo":"ecdsa","size":384}`)
		for _, flags := range [][]string{
			{"--ca-cert", own.path("ca.pem"), "--ca-key", own.path("ca-key.pem")},
			{"--ca-cert", second.path("ca.pem"), "--external-ca", second.serve(t, manager, "8889", "-mutual-tls-ca", first.path("ca.pem"))},
			nil,
		} {
			root := manager.MustMuster(append([]string{"swarm", "ca", "--rotate"}, flags...)...)
			if len(flags) > 0 {
				if given, err := os.ReadFile(flags[1]); string(given) != root {
					t.Errorf("%q: the root certificate differs from the supplied one (%v)", flags, err)
				}
			}
			if string(story.NodeIdentity(t, worker).RootPEM) != root {
				t.Errorf("%q: the worker's trusted roots are not exactly the new root", flags)
			}
			if _, err := manager.Output(t.Context(), "curl", "-sS", "--noproxy", "*", "--cacert", first.path("ca.pem"), "https://localhost:2377"); err != nil {
				t.Errorf("%q: curl with the first root: %v", flags, err)
			}
		}
		if log := worker.LogTail(1000); sessions == 0 || strings.Count(log, connected) != sessions {
			t.Errorf("the worker has lost its session:\n%s", log)
		}
		if found := grepDisk(t, manager, map[string]string{"key": "PRIVATE KEY"}); !slices.Equal(found, []string{"key in node.pem"}) {
			t.Errorf("plaintext private keys on disk: %q, want only the key in node.pem", found)
		}
	})

	t.Run("path traversal", func(t *testing.T) {
		stolen := story.NodeIdentity(t, worker)
		conn, err := grpc.NewClient("passthrough:"+manager.Addr.String()+":2377", append(rpcerror.DialOptions(),
			grpc.WithTransportCredentials(mtls.ClientCredentials(func() *mtls.Credentials { return stolen }, mtls.AnyManager())),
			grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) { return worker.Dial(ctx, "tcp", addr) }))...)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		blob, err := nodepb.NewPeerServiceClient(conn).FetchBlob(t.Context(), &nodepb.FetchBlobRequest{Digest: "sha256:../../../../identity/node.pem"})
		if err == nil {
			_, err = blob.Recv()
		}
		if !errdefs.IsInvalidArgument(err) {
			t.Errorf("FetchBlob = %v", err)
		}
		story.AwaitLogLine(t, manager, `call refused.*worker \w+.*FetchBlob.*identity/node.pem`)
	})

	t.Run("poisoned image claim", func(t *testing.T) {
		const image = "localhost:1/shop:1"
		archive, err := pack.Debian(t.Context(), pack.DefaultCache(), pack.Busybox(image))
		if err != nil {
			t.Fatal(err)
		}
		worker.MustMuster("image", "load", "-i", archive)
		nodes.Eventually(t, "service create to be rejected", fleet.Converge, func() error {
			if r := manager.Muster("service", "create", "-d", image); !strings.Contains(r.Stderr, "only worker node2 has") {
				return fmt.Errorf("%+v", r)
			}
			return nil
		})
		story.AwaitLogLine(t, manager, `ignored a worker's digest for an image name.*shop:1.*node2`)
	})

	skew := func(t *testing.T, n *nodes.Node, by time.Duration) {
		t.Helper()
		if err := nodes.SkewClock(n, by); errors.Is(err, errors.ErrUnsupported) {
			t.Skip(err)
		} else if err != nil {
			t.Fatal(err)
		}
	}
	t.Run("wrong clock", func(t *testing.T) {
		skew(t, worker, -5*time.Hour)
		const named = "clock is 5h0m0s behind the leader's"
		story.AwaitLogLine(t, worker, named)
		if r := join(); !strings.Contains(r.Stderr, named) {
			t.Errorf("join: %+v", r)
		}
		if r := worker.Muster("node", "why", "self"); !strings.Contains(r.Stdout, "is not valid before") || strings.Contains(r.Stdout, "valid for another") {
			t.Errorf("node why: %+v", r)
		}
		if r := worker.Muster("node", "doctor"); !strings.Contains(r.Stdout, "clock-skew") || !strings.Contains(r.Stdout, named) {
			t.Errorf("doctor: %+v", r)
		}
	})

	t.Run("a year later", func(t *testing.T) {
		skew(t, manager, 366*24*time.Hour)
		skew(t, worker, 366*24*time.Hour)
		id := story.NodeIdentity(t, worker).Identity.NodeID
		nodes.Eventually(t, "the manager to renew its own certificate", fleet.Converge, func() error {
			return story.NodeIdentity(t, manager).Check(time.Now().AddDate(0, 0, 367))
		})
		nodes.Eventually(t, "the worker to rejoin", fleet.Converge, func() error {
			if r := join(); !strings.Contains(r.Stdout, id) {
				return fmt.Errorf("%+v", r)
			}
			return nil
		})
	})

	t.Run("corrected clocks", func(t *testing.T) {
		for _, n := range []*nodes.Node{manager, worker} {
			skew(t, n, 0)
			nodes.Eventually(t, n.Name+" to replace its certificate from the future", fleet.Converge, func() error {
				return story.NodeIdentity(t, n).Check(time.Now())
			})
		}
	})
}

// cfssl is a directory with a root CA generated by cfssl.
type cfssl struct{ dir string }

func newCFSSL(t *testing.T, name, key string) cfssl {
	t.Helper()
	c := cfssl{t.TempDir()}
	c.generate(t, "ca", fmt.Sprintf(`{"CN":%q,"key":%s}`, name, key), "-initca")
	return c
}

func (c cfssl) path(name string) string { return filepath.Join(c.dir, name) }

// generate writes NAME.pem and NAME-key.pem.
func (c cfssl) generate(t *testing.T, name, request string, flags ...string) {
	t.Helper()
	cmd := exec.Command("cfssl", slices.Concat([]string{"gencert"}, flags, []string{"-"})...)
	cmd.Dir, cmd.Stdin = c.dir, strings.NewReader(request)
	out, err := cmd.Output()
	var generated struct{ Cert, Key string }
	if err := errors.Join(err, json.Unmarshal(out, &generated)); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.WriteFile(c.path(name+".pem"), []byte(generated.Cert), 0o600), os.WriteFile(c.path(name+"-key.pem"), []byte(generated.Key), 0o600)); err != nil {
		t.Fatal(err)
	}
}

// serve runs cfssl on a node's loopback with the configuration of docs/concepts/security.md, and
// returns the value for --external-ca.
func (c cfssl) serve(t *testing.T, on *nodes.Node, port string, flags ...string) string {
	t.Helper()
	page, err := os.ReadFile("../../../docs/concepts/security.md")
	if err == nil {
		err = os.WriteFile(c.path("config.json"), regexp.MustCompile("(?s)```json\n(.*?)```").FindSubmatch(page)[1], 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	signing := []string{"-ca", "ca.pem", "-ca-key", "ca-key.pem", "-config", "config.json"}
	c.generate(t, "server", `{"CN":"cfssl","hosts":["127.0.0.1"],"key":{"algo":"ecdsa","size":256}}`, signing...)
	cmd := on.Command(t.Context(), "cfssl", slices.Concat([]string{"serve", "-port", port, "-tls-cert", "server.pem", "-tls-key", "server-key.pem"}, signing, flags)...)
	cmd.Dir = c.dir
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // killed when the context is canceled
	nodes.Eventually(t, "cfssl to listen", fleet.Converge, func() error {
		conn, err := on.Dial(t.Context(), "tcp", "127.0.0.1:"+port)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return "protocol=cfssl,url=https://127.0.0.1:" + port + "/api/v1/cfssl/sign"
}
