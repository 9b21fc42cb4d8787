package network

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestProxyAddresses compares the addresses that a task sees with the table in docs/guides/routes.md.
func TestProxyAddresses(t *testing.T) {
	t.Parallel()
	table := regexp.MustCompile("\\| the task's node \\| `(.*?)` .*\n\\| another node \\| `(.*?)` \\| `(.*?)`").FindStringSubmatch(story.Document(t, "guides/routes.md"))
	if table == nil {
		t.Fatal("the guide has no table of the proxy's addresses")
	}
	c := fleet.Start(t, 2, 1)
	own, other := c.Nodes[0], c.Nodes[1]
	c.Load(pack.Nginx("nginx:latest"), own)
	muster := func(line string) { t.Helper(); own.MustMuster(strings.Fields(line)...) }
	expect := func(through *nodes.Node, want netip.Prefix) {
		t.Helper()
		for _, entry := range []netip.Addr{through.Addr, through.Addr6} {
			url := "http://" + netip.AddrPortFrom(entry, 80).String() + "/quiet"
			c.Eventually(fmt.Sprint("a request to ", url, " to come from ", want), fleet.Converge, func() error {
				page, err := c.Clients[0].Get(url)
				_, seen, _ := strings.Cut(strings.TrimSpace(page), " ")
				if addr, _ := netip.ParseAddr(seen); err == nil && !want.Contains(addr) {
					return fmt.Errorf("the response is %q", page)
				}
				return err
			})
		}
	}
	for _, tt := range []struct{ ingress, local, remote string }{
		{"", table[1], table[2]},
		{"--opt encrypted", table[1], table[2]},
		{"--ipv4=false --ipv6", "::/0", table[3]},
	} {
		if tt.ingress != "" {
			muster("service rm web")
			c.Eventually("the ingress network to be removed", fleet.Converge, func() error {
				cmd := own.MusterCommand(t.Context(), "network", "rm", "ingress")
				cmd.Stdin = strings.NewReader("y\n")
				if r := story.Try(own.Run(cmd)).Must(t); r.Exit != 0 {
					return fmt.Errorf("%+v", r)
				}
				return nil
			})
			muster("network create --ingress " + tt.ingress + " ingress")
		}
		muster("service create -q --name web --constraint node.role==manager --update-monitor 0s --route host=*,tls=off nginx:latest")
		expect(own, netip.MustParsePrefix(tt.local))
		expect(other, netip.MustParsePrefix(tt.remote))
	}
}
