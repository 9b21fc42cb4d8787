package network

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/muster/muster/integration/internal/pebble"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

const eabKey = "ZXh0ZXJuYWwgYWNjb3VudCBrZXkgb2YgdGhlIHRlc3Q"

// TestWildcardFromPebble orders a wildcard through Knot DNS, with external account binding and a profile. It kills the
// leader while the record is published. The CA then requests an early renewal.
func TestWildcardFromPebble(t *testing.T) {
	program, knot := needs.Cached(t, "pebble/pebble"), needs.Cached(t, "knot")
	f := fleet.Start(t, 3, 3)
	f.Load(pack.Nginx("nginx:latest"))
	leader, survivor, other := byLeadership(f)
	ca := pebble.New(t, f)
	server := netip.AddrPortFrom(ca.Host.Addr, 53).String()
	tsig := startKnot(t, f, ca, knot)
	pebble.RelayTCP(t, &ca.Host.Namespace, ":5353", server, func() { ca.Validating.Store(true) })
	ca.Start(t, f, program, 5353, `"externalAccountBindingRequired": true, "externalAccountMACKeys": {"kid-1": "`+eabKey+`"},
		"profiles": {"a": {"validityPeriod": 86400}, "b": {"validityPeriod": 86400}, "long": {"validityPeriod": 7776000}}`)
	writeSecret := func(verb, name, content string) {
		if err := os.WriteFile(ca.Path(name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		survivor.MustMuster("secret", verb, name, ca.Path(name))
	}
	writeSecret("create", "eab", "kid-1:"+eabKey)
	writeSecret("create", "tsig", "muster:d3Jvbmcga2V5")
	survivor.MustMuster("swarm", "update", "--acme-directory", "https://"+ca.Host.Addr.String()+":14001/dir", "--acme-ca", ca.Path("server.pem"),
		"--acme-email", "admin@example.test", "--acme-eab-secret", "eab", "--acme-profile", "long", "--acme-dns", "rfc2136", "--acme-dns-secret", "tsig",
		"--acme-dns-wait", "1s", "--acme-dns-zone", "example.test", "--acme-dns-server", ca.Host.Addr.String(), "--acme-dns-resolver", ca.Host.Addr.String())
	survivor.MustMuster("service", "create", "-q", "--name", "web", "--constraint", "node.hostname=="+other.Name, "--update-monitor", "1ms",
		"--route", "*.example.test", "nginx:latest")
	message := func() error { return errors.New(survivor.MustMuster("route", "ls", "--format", "{{.Message}}")) }
	f.Eventually("the error of the wrong key", time.Minute, func() error {
		if err := message(); !strings.Contains(err.Error(), "responds with BADSIG") {
			return err
		}
		return nil
	})

	writeSecret("update", "tsig", tsig)
	f.Eventually("the validation", time.Minute, func() error {
		if !ca.Validating.Load() {
			return message()
		}
		return nil
	})
	leader.Kill()
	close(ca.Resume)
	first := ca.Await(t, "shop.example.test", nil, survivor, other)
	if lifetime := first.NotAfter.Sub(first.NotBefore); first.DNSNames[0] != "*.example.test" || lifetime < 48*time.Hour {
		t.Errorf("the certificate is valid for %v and %s", first.DNSNames, lifetime)
	}
	awaitNoRecord(t, f, ca.Host)

	ca.RequestRenewal(t, first)
	leader.Start()
	f.AwaitReady(3)
	leader, _, _ = byLeadership(f)
	leader.Restart() // a new leader requests the renewal information immediately
	ca.Await(t, "shop.example.test", first, f.Nodes...)
	awaitNoRecord(t, f, ca.Host)
	if log, _ := os.ReadFile(ca.Path("log")); bytes.Count(log, []byte("Added order")) != 2 || !bytes.Contains(log, []byte("is a replacement of")) {
		t.Errorf("the CA did not get one order and its replacement:\n%s", log)
	}
	visible := survivor.MustMuster("audit") + survivor.MustMuster("events", "--since", "1h", "--until", "0s")
	for _, n := range f.Nodes {
		visible += n.LogTail(10_000)
	}
	if fields := strings.Fields(tsig); strings.Contains(visible, eabKey) || strings.Contains(visible, fields[len(fields)-1]) {
		t.Error("a log contains a credential")
	}
}

// startKnot serves the zone example.test on the CA's host, and returns the output of "keymgr -t" for its TSIG key. The
// zone has a wildcard CNAME record, which also matches the name of the challenge.
func startKnot(t *testing.T, f *fleet.Fleet, ca *pebble.Server, root string) (tsig string) {
	t.Helper()
	libraries, _ := filepath.Glob(root + "/usr/lib/*-linux-*")
	env := []string{"LD_LIBRARY_PATH=" + strings.Join(libraries, ":")}
	keymgr := ca.Host.Command(t.Context(), root+"/usr/sbin/keymgr", "-t", "muster")
	keymgr.Env = env
	key, err := keymgr.Output()
	config := fmt.Sprintf(`%s
server:
  listen: %s@53
  rundir: %s
database:
  storage: %[3]s
acl:
  - id: acme
    key: muster
    action: update
    update-type: TXT
zone:
  - domain: example.test
    file: %[3]s/zone
    acl: acme
`, key, ca.Host.Addr, ca.Dir)
	zone := fmt.Sprintf("$TTL 60\n@ SOA ns admin 1 60 60 600 1\n@ NS ns\nns A %s\n* CNAME balancer.example.org.\n", ca.Host.Addr)
	if err := errors.Join(err, os.WriteFile(ca.Path("knot.conf"), []byte(config), 0o600), os.WriteFile(ca.Path("zone"), []byte(zone), 0o600)); err != nil {
		t.Fatal(err)
	}
	cmd := ca.Host.Command(t.Context(), root+"/usr/sbin/knotd", "-c", ca.Path("knot.conf"))
	cmd.Env, cmd.Stderr = env, t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	awaitNoRecord(t, f, ca.Host)
	return string(key)
}

// awaitNoRecord waits until the DNS server responds for the name of the challenge without a TXT record.
func awaitNoRecord(t *testing.T, f *fleet.Fleet, host *nodes.Client) {
	t.Helper()
	f.Eventually("a zone without the challenge's record", time.Minute, func() error {
		conn, err := host.Dial(t.Context(), "tcp", netip.AddrPortFrom(host.Addr, 53).String())
		if err != nil {
			return err
		}
		defer conn.Close()
		reply, _, err := new(dns.Client).ExchangeWithConn(new(dns.Msg).SetQuestion("_acme-challenge.example.test.", dns.TypeTXT), &dns.Conn{Conn: conn})
		if err == nil && (len(reply.Answer) != 1 || reply.Answer[0].Header().Rrtype != dns.TypeCNAME) {
			err = errors.New(reply.String())
		}
		return err
	})
}
