package fleet

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/pack"
)

// PublishedHost is the host of the route that [PublishRoute] creates.
const PublishedHost = "shop.example.test"

const knotConfig = `server:
  listen: %s@53
  rundir: %s
database:
  storage: %[2]s
key:
  - id: muster
    algorithm: hmac-sha256
    secret: %[3]s
acl:
  - id: muster
    key: muster
    action: update
zone:
  - domain: example.test
    file: %[2]s/zone
    acl: muster
`

// PublishRoute starts three managers and a service whose route they publish in Knot DNS, on the first client. The zone
// has a wildcard record that also matches the route's host.
func PublishRoute(tb testing.TB) *Fleet {
	tb.Helper()
	const secret = "c2VjcmV0IG9mIHRoZSB0ZXN0cw=="
	root, dir, f := needs.Cached(tb, "knot"), tb.TempDir(), Start(tb, 3, 3)
	host, manager := f.Clients[0], f.Nodes[0]
	for name, content := range map[string]string{
		"knot.conf": fmt.Sprintf(knotConfig, host.Addr, dir, secret), "tsig": "muster:" + secret,
		"zone": fmt.Sprintf("$TTL 60\n@ SOA ns admin 1 60 60 600 1\n@ NS ns\nns A %s\n* A %[1]s\n", host.Addr),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			tb.Fatal(err)
		}
	}
	libraries, _ := filepath.Glob(root + "/usr/lib/*-linux-*")
	knot := host.Command(tb.Context(), root+"/usr/sbin/knotd", "-c", filepath.Join(dir, "knot.conf"))
	knot.Env, knot.Stderr = []string{"LD_LIBRARY_PATH=" + strings.Join(libraries, ":")}, tb.Output()
	if err := knot.Start(); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = knot.Wait() })
	f.Load(pack.Nginx("nginx:latest"))
	for _, n := range f.Nodes {
		manager.MustMuster("node", "update", "--label-add", "muster.dns-address="+n.Addr.String(), n.Name)
	}
	manager.MustMuster("secret", "create", "tsig", filepath.Join(dir, "tsig"))
	manager.MustMuster("swarm", "update", "--acme-dns", "rfc2136", "--acme-dns-secret", "tsig", "--acme-dns-zone", "example.test",
		"--acme-dns-server", host.Addr.String(), "--acme-dns-publish", "*.example.test")
	manager.MustMuster("service", "create", "-q", "--name", "web", "--replicas", "3", "--update-monitor", "1ms",
		"--route", "host="+PublishedHost+",port=80,tls=off", "nginx:latest")
	f.AwaitPublished(tb.Context(), f.Nodes...)
	return f
}

// Resolve returns the sorted IPv4 addresses of [PublishedHost].
func (f *Fleet) Resolve(ctx context.Context) (addrs []string, err error) {
	conn, err := f.Clients[0].Dial(ctx, "tcp", netip.AddrPortFrom(f.Clients[0].Addr, 53).String())
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	reply, _, err := new(dns.Client).ExchangeWithConn(new(dns.Msg).SetQuestion(PublishedHost+".", dns.TypeA), &dns.Conn{Conn: conn})
	if err != nil {
		return nil, err
	}
	for _, rr := range reply.Answer {
		addrs = append(addrs, dns.Field(rr, 1))
	}
	slices.Sort(addrs)
	return addrs, nil
}

// AwaitPublished waits until [PublishedHost] resolves to exactly the given nodes.
func (f *Fleet) AwaitPublished(ctx context.Context, on ...*nodes.Node) {
	f.t.Helper()
	var want []string
	for _, n := range on {
		want = append(want, n.Addr.String())
	}
	slices.Sort(want)
	f.Eventually(fmt.Sprint("the addresses ", want), 2*Converge, func() error {
		got, err := f.Resolve(ctx)
		if !slices.Equal(got, want) {
			return errors.Join(err, fmt.Errorf("the host has %v", got))
		}
		return nil
	})
}
