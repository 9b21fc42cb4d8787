package stories

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/registry"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// breakage is a real fault injected into a cluster, with the expected output of "why".
type breakage struct {
	name           string
	inject, repair func() error // repair may be nil
	command        string       // the command to run on the first node
	// Patterns for the first line of the output and for the remaining lines.
	first, then string
}

// TestWhy breaks one cluster in more than twenty ways. The first line of the output must name each
// fault. The faults of a round are active at the same time.
func TestWhy(t *testing.T) {
	t.Parallel()
	certs := t.TempDir()
	c := fleet.Make(nodes.Build(t, nodes.Config{Nodes: 5, Disk: 96 << 20, Flags: []string{"--registry-dir", certs}}), t, 3)
	n1, n2, n3, n4, n5 := c.Nodes[0], c.Nodes[1], c.Nodes[2], c.Nodes[3], c.Nodes[4]
	c.Load(pack.Busybox("busybox:latest"), n1)

	sh := func(on *nodes.Node, script string) func() error {
		return func() error { return runOn(t.Context(), on, script) }
	}
	var services []breakage
	for _, f := range serviceFaults(t, c.Clients[0], certs) {
		services = append(services, breakage{f.code, sh(n1, "s="+f.code+"; "+f.script), sh(n1, "muster service rm "+f.code), "service why " + f.code, f.first, f.then})
	}
	firewall := func(chain string) func() error { return sh(n4, "nft 'table ip fw { chain "+chain+"; }'") }
	noFirewall := sh(n4, "nft delete table ip fw")
	containerd := func(s unix.Signal) func() error {
		return func() error { return signalContainerd(n3, s) }
	}
	fill, free := keepFull(t, n4.Disk)

	rounds := [][]breakage{services, {{
		"FORWARD drop", firewall("FORWARD { type filter hook forward priority 0; policy drop; }"), noFirewall,
		"service why web", `^FORWARD drop: node4 `, `chain FORWARD of table ip fw`,
	}}, {{
		"closed 4789", firewall("in { type filter hook input priority 0; udp dport 4789 drop; }"), noFirewall,
		"service why web", `^tunnel port closed: node4 .*4789/udp`, `Open the port`,
	}}, {{
		"MTU", func() error { return nodes.SetSwitchMTU(n4, 1400) }, func() error { return nodes.SetSwitchMTU(n4, 1500) },
		"node why node4", `^MTU too large: node4 `, `MTU must be 140\d at most`,
	}}, {{
		"containerd hung", containerd(unix.SIGSTOP), containerd(unix.SIGCONT),
		"node why node3", `^containerd hung: node3`, `kill containerd`,
	}, {
		"disk full", fill, free,
		"node why node4", `^disk full: node4`, `no space left on device`,
	}, {
		"clock skew", func() error { return nodes.SkewClock(n2, 10*time.Minute) }, nil,
		"node why node2", `^clock skew: node2: its clock is 10m0s ahead`, `set-ntp`,
	}, {
		"certificate expired", func() error { return expireCertificate(n5, n1) }, nil,
		"node why node5", `^certificate expired: node5`, `join again`,
	}}, {{
		"no quorum", func() error { n2.KillDaemon(); n3.Kill(); return nil }, nil,
		"service why web", `^no quorum: node1 reaches 1 of 3 managers .*node2, node3`, `node2: the host is up`,
	}}}

	// An allow list is not a fault, even though this list does not allow the source of the probes.
	if err := sh(n1, `muster network create back
		create web --constraint node.hostname==node1 -p published=8111,target=80,allow=192.0.2.0/24 --network back --allow-from app busybox httpd -f`)(); err != nil {
		t.Fatal(err)
	}
	for _, command := range []string{"service why web", "task why web.1", "node why node4"} {
		awaitWhy(t, n1, 0, breakage{command: command, first: `^ok: `, then: `no relevant fault`})
	}
	awaitWhy(t, n4, 0, breakage{command: "node why self", first: `^ok: node4`})
	for _, round := range rounds {
		injected := make([]error, len(round))
		for i, b := range round {
			injected[i] = b.inject()
		}
		for i, b := range round {
			t.Run(b.name, func(t *testing.T) {
				if err := injected[i]; errors.Is(err, errors.ErrUnsupported) {
					t.Skip(err)
				} else if err != nil {
					t.Fatal(err)
				}
				awaitWhy(t, n1, 6, b)
			})
			if b.repair == nil {
				continue
			}
			if err := b.repair(); err != nil {
				t.Errorf("repair %s: %v", b.name, err)
			}
		}
	}
}

// serviceFault is a script that creates the broken service $s. first and then are as in [breakage].
type serviceFault struct{ code, script, first, then string }

// serviceFaults returns the faults, and starts their registries on host. certs is the nodes' --registry-dir.
func serviceFaults(t *testing.T, host *nodes.Client, certs string) []serviceFault {
	t.Helper()
	private, empty := host.Addr.String()+":5000", host.Addr.String()+":5001"
	serveRegistry(t, host, private)
	serveEmptyRegistry(t, host, empty)
	configureRegistryHost(t, certs, private, private, "")
	configureRegistryHost(t, certs, empty, empty, "")

	return []serviceFault{
		{
			"no-capacity", `create $s -d --reserve-memory 100TiB busybox sleep 1d`,
			`^no capacity: .*100TiB of memory wanted`, `insufficient memory on 5 nodes`,
		},
		{
			"no-node-fits", `create $s -d --constraint node.labels.zone==moon busybox sleep 1d`,
			`^no node fits: .*node.labels.zone==moon`, `--constraint-rm`,
		},
		{
			"image-missing", `create $s -d --no-resolve-image ` + empty + `/app:1`,
			`^image missing: .*/app:1`, `! image .*does not have it`,
		},
		{
			"registry-refuses", `create $s -d --no-resolve-image ` + private + `/app:1`,
			`^registry access denied: .*login`, `update --with-registry-auth`,
		},
		{
			"wrong-command", `create $s -d busybox no-such-program`,
			`^wrong command: .*no-such-program`, `! start`,
		},
		{
			"exits-at-once", `create $s -d busybox sh -c 'echo no config; exit 3'`,
			`^exits immediately: .*exit status 3`, `Last lines:\n  no config\n`,
		},
		{
			"crash-loop", `create $s -d --restart-delay 100ms busybox sh -c 'sleep 3; echo panic >&2; exit 2'`,
			`^crash loop: .*exit status 2`, `(?s)restarts .*: the same.*Last lines:\n  panic\n`,
		},
		{
			"out-of-memory", `create $s -d --limit-memory 16MiB busybox dd if=/dev/zero of=/dev/null bs=256M`,
			`^out of memory: .*limit is 16MiB`, `--limit-memory`,
		},
		{
			"unhealthy", `create $s -d --health-cmd 'echo no database; false' --health-interval 500ms --health-retries 1 busybox sleep 1d`,
			`^unhealthy: .*no database`, `! health`,
		},
		{
			"port-taken", `create $s -d --replicas 2 --constraint node.hostname==node2 -p mode=host,published=8112,target=80 busybox httpd -f`,
			`^port taken: .*node2: port 8112/tcp`, `another port`,
		},
		{
			"volume-elsewhere", `create $s --constraint node.hostname==node2 --mount source=data,target=/data busybox sleep 1d
			for try in $(seq 300); do muster volume ls | grep -q 'data .*node2' && break; sleep 0.1; done
			update --constraint-rm node.hostname==node2 --constraint-add node.hostname==node3 $s`,
			`^volume elsewhere: .*volume data is on node node2`, `volume move`,
		},
		{
			"rollout-paused", `create $s busybox sleep 1d; update --args false $s`,
			`^rollout paused: .*exit status 1`, `service rollback`,
		},
		{
			"not-listening", `create $s -d -p 8113:80 --health-cmd true --health-interval 1s busybox httpd -f -p 127.0.0.1:80`,
			`^not listening: .*80/tcp`, `0\.0\.0\.0`,
		},
	}
}

// runOn runs a script on a node. In the script, "create" and "update" are the service subcommands.
func runOn(ctx context.Context, n *nodes.Node, script string) error {
	_, err := n.Output(ctx, "sh", "-ec", fmt.Sprintf(`
		muster() { %s/bin/muster --host unix://%s "$@"; }
		create() { muster service create --quiet --stop-signal KILL --name "$@"; }
		update() { muster service update --quiet --detach "$@"; }
		cd %s
		%s`, checkout.Dir(), n.Socket(), n.Dir, script))
	return err
}

func signalContainerd(n *nodes.Node, s unix.Signal) error {
	p, err := n.Process("containerd")
	if err != nil {
		return err
	}
	return unix.Kill(p.PID, s)
}

// awaitWhy runs the command on a node until the output is as expected.
func awaitWhy(t *testing.T, on *nodes.Node, exit int, b breakage) {
	t.Helper()
	nodes.Eventually(t, fmt.Sprintf("%s to match %#q and %#q", b.command, b.first, b.then), fleet.Converge, func() error {
		r := on.Muster(strings.Fields(b.command)...)
		first, rest, _ := strings.Cut(r.Stdout, "\n")
		if r.Exit != exit || !regexp.MustCompile(b.first).MatchString(first) || !regexp.MustCompile(b.then).MatchString(rest) {
			return fmt.Errorf("exit status %d:\n%s%s", r.Exit, r.Stdout, r.Stderr)
		}
		t.Log(r.Stdout)
		return nil
	})
}

// keepFull returns functions that fill and free a disk. Between the two calls, it refills any space that the node
// frees, for example through containerd's garbage collection.
func keepFull(t *testing.T, disk *nodes.Disk) (fill, free func() error) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var filling sync.WaitGroup
	t.Cleanup(filling.Wait)
	fill = func() error {
		filling.Go(func() {
			for tick := time.Tick(time.Second); ctx.Err() == nil; <-tick {
				_ = disk.Fill() // the node's output shows whether it is full
			}
		})
		return nil
	}
	return fill, func() error {
		cancel()
		filling.Wait()
		return disk.Free()
	}
}

// serveEmptyRegistry serves an empty registry without authentication.
func serveEmptyRegistry(t *testing.T, host *nodes.Client, addr string) {
	t.Helper()
	l, err := host.Listen(t.Context(), addr)
	if err != nil {
		t.Fatal(err)
	}
	s := &httptest.Server{Listener: l, Config: &http.Server{Handler: registry.New(registry.Logger(log.New(io.Discard, "", 0)))}}
	s.Start()
	t.Cleanup(s.Close)
}

// expireCertificate restarts a node as if it had been powered off for too long. Managers never issue a
// certificate for less than an hour, so expireCertificate re-signs the node's certificate with an earlier
// expiry, using the root key on a manager's disk.
func expireCertificate(n, manager *nodes.Node) error {
	n.KillDaemon()
	defer n.Start()
	dir := filepath.Join(n.StateDir(), "identity")
	credentials, err := mtls.Load(dir)
	if err != nil {
		return err
	}
	founded, err := readBootstrapEntry(manager)
	if err != nil {
		return err
	}
	root, err := tls.X509KeyPair(credentials.RootPEM, founded.GetRootCaKey())
	if err != nil {
		return err
	}
	leaf := credentials.Certificate.Leaf
	leaf.NotAfter = time.Now().Add(-time.Minute)
	if credentials.Certificate.Certificate[0], err = x509.CreateCertificate(rand.Reader, leaf, root.Leaf, leaf.PublicKey, root.PrivateKey); err != nil {
		return err
	}
	return credentials.Save(dir)
}
