package findings

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/registry"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/integration/internal/localregistry"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestWhy breaks one cluster in more than twenty ways. The first line of the output must name each
// fault. The faults of a round are active at the same time.
func TestWhy(t *testing.T) {
	t.Parallel()
	certs := t.TempDir()
	c := fleet.Make(nodes.Build(t, nodes.Config{Nodes: 5, Disk: 96 << 20, Flags: []string{"--registry-dir", certs}}), t, 3)
	n1, n2, n3, n4, n5 := c.Nodes[0], c.Nodes[1], c.Nodes[2], c.Nodes[3], c.Nodes[4]
	c.Load(pack.Busybox("busybox:latest"), n1)

	sh := func(on *nodes.Node, script string) func() error {
		return func() error { return story.RunOn(t.Context(), on, script) }
	}
	var services []story.Breakage
	for _, f := range serviceFaults(t, c.Clients[0], certs) {
		services = append(services, story.Breakage{Name: f.code, Inject: sh(n1, "s="+f.code+"; "+f.script), Repair: sh(n1, "muster service rm "+f.code), Command: "service why " + f.code, First: f.first, Then: f.then})
	}
	firewall := func(chain string) func() error { return sh(n4, "nft 'table ip fw { chain "+chain+"; }'") }
	noFirewall := sh(n4, "nft delete table ip fw")
	containerd := func(s unix.Signal) func() error {
		return func() error { return signalContainerd(n3, s) }
	}
	fill, free := keepFull(t, n4.Disk)

	rounds := [][]story.Breakage{services, {{
		Name: "FORWARD drop", Inject: firewall("FORWARD { type filter hook forward priority 0; policy drop; }"), Repair: noFirewall,
		Command: "service why web", First: `^FORWARD drop: node4 `, Then: `chain FORWARD of table ip fw`,
	}}, {{
		Name: "closed 4789", Inject: firewall("in { type filter hook input priority 0; udp dport 4789 drop; }"), Repair: noFirewall,
		Command: "service why web", First: `^tunnel port closed: node4 .*4789/udp`, Then: `Open the port`,
	}}, {{
		Name: "MTU", Inject: func() error { return nodes.SetSwitchMTU(n4, 1400) }, Repair: func() error { return nodes.SetSwitchMTU(n4, 1500) },
		Command: "node why node4", First: `^MTU too large: node4 `, Then: `MTU must be 140\d at most`,
	}}, {{
		Name: "containerd hung", Inject: containerd(unix.SIGSTOP), Repair: containerd(unix.SIGCONT),
		Command: "node why node3", First: `^containerd hung: node3`, Then: `kill containerd`,
	}, {
		Name: "disk full", Inject: fill, Repair: free,
		Command: "node why node4", First: `^disk full: node4`, Then: `no space left on device`,
	}, {
		Name: "clock skew", Inject: func() error { return nodes.SkewClock(n2, 10*time.Minute) }, Repair: nil,
		Command: "node why node2", First: `^clock skew: node2: its clock is 10m0s ahead`, Then: `set-ntp`,
	}, {
		Name: "certificate expired", Inject: func() error { return expireCertificate(n5, n1) }, Repair: nil,
		Command: "node why node5", First: `^certificate expired: node5`, Then: `join again`,
	}}, {{
		Name: "no quorum", Inject: func() error { n2.KillDaemon(); n3.Kill(); return nil }, Repair: nil,
		Command: "service why web", First: `^no quorum: node1 reaches 1 of 3 managers .*node2, node3`, Then: `node2: the host is up`,
	}}}

	// An allow list is not a fault, even though this list does not allow the source of the probes.
	if err := sh(n1, `muster network create back
		create web --constraint node.hostname==node1 -p published=8111,target=80,allow=192.0.2.0/24 --network back --allow-from app busybox httpd -f`)(); err != nil {
		t.Fatal(err)
	}
	for _, command := range []string{"service why web", "task why web.1", "node why node4"} {
		story.AwaitWhy(t, n1, 0, story.Breakage{Command: command, First: `^ok: `, Then: `no relevant fault`})
	}
	story.AwaitWhy(t, n4, 0, story.Breakage{Command: "node why self", First: `^ok: node4`})
	for _, round := range rounds {
		injected := make([]error, len(round))
		for i, b := range round {
			injected[i] = b.Inject()
		}
		for i, b := range round {
			t.Run(b.Name, func(t *testing.T) {
				if err := injected[i]; errors.Is(err, errors.ErrUnsupported) {
					t.Skip(err)
				} else if err != nil {
					t.Fatal(err)
				}
				story.AwaitWhy(t, n1, 6, b)
			})
			if b.Repair == nil {
				continue
			}
			if err := b.Repair(); err != nil {
				t.Errorf("repair %s: %v", b.Name, err)
			}
		}
	}
}

// serviceFault is a script that creates the broken service $s. first and then are as in [story.Breakage].
type serviceFault struct{ code, script, first, then string }

// serviceFaults returns the faults, and starts their registries on host. certs is the nodes' --registry-dir.
func serviceFaults(t *testing.T, host *nodes.Client, certs string) []serviceFault {
	t.Helper()
	private, empty := host.Addr.String()+":5000", host.Addr.String()+":5001"
	localregistry.Serve(t, host, private)
	serveEmptyRegistry(t, host, empty)
	localregistry.ConfigureHost(t, certs, private, private, "")
	localregistry.ConfigureHost(t, certs, empty, empty, "")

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

func signalContainerd(n *nodes.Node, s unix.Signal) error {
	p, err := n.Process("containerd")
	if err != nil {
		return err
	}
	return unix.Kill(p.PID, s)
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
	founded, err := story.ReadBootstrapEntry(manager)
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

// The later crashes only find the lock file of the first.
func TestWhyQuotesTheFirstCrash(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 1, 1)
	c.Load(pack.Busybox("busybox:latest"))
	const script = `[ -e /d/lock ] && { echo lock file exists; exit 1; }; touch /d/lock; sleep 12; echo PANIC; exit 2`
	flags := map[string]string{"replaced": "--restart-in-place=false", "restarted": "--restart-in-place"}
	for name, flag := range flags {
		c.Nodes[0].MustMuster("service", "create", "-d", "--name", name, "--mount", "src="+name+",dst=/d", "--restart-delay", "100ms", flag,
			"busybox", "sh", "-c", script)
	}
	for name := range flags {
		c.Eventually("the first crash of "+name, 2*time.Minute, func() error {
			if out := c.Nodes[0].Muster("service", "why", name).Stdout; !strings.Contains(out+"\n", "Last lines of the first crash:\n  PANIC\n\n") {
				return errors.New(out)
			}
			return nil
		})
	}
}
