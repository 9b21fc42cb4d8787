package dashboard

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/muster/muster/integration/browser"
	"github.com/muster/muster/integration/internal/codeflow"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes/fleet"
)

// TestDashboardSingleSignOn checks that the cookies and the content policy let a browser visit a provider on another
// site and return with a working session.
func TestDashboardSingleSignOn(t *testing.T) {
	t.Parallel()
	needs.Programs(t, "chromium")
	c := fleet.Start(t, 1, 1, "--dashboard-addr", ":2378")
	manager, laptop := c.Nodes[0], c.Clients[0]
	addr := netip.AddrPortFrom(laptop.Addr, 8443).String()
	port, err := laptop.Listen(t.Context(), addr)
	if err != nil {
		t.Fatal(err)
	}
	provider := codeflow.New(t, port, addr)
	defer provider.Close()
	manager.MustMuster("auth", "oidc", "set", "--issuer", provider.Issuer, "--client-id", "muster", "--ca", provider.CAFile)
	manager.MustMuster("auth", "oidc", "grant", "dev", "viewer")
	home, _, _ := strings.Cut(manager.MustMuster("dashboard"), "/login")

	b := browser.Start(t, &laptop.Namespace)
	b.Open(home + "/login?next=/nodes")
	b.Screenshots("sign-in")
	b.Click(`a[href^="/login/sso"]`)
	b.Click("#allow")
	b.AwaitText("h1", "Nodes")
	b.AwaitText("header", "oidc:alice@example.com")
	b.AwaitText("#live", "^live")
	b.Click(`[action="/logout"] button`) // needs the CSRF token
	b.AwaitText("main", "You are not signed in")
	if tokens := manager.MustMuster("token", "ls"); strings.Contains(tokens, "alice") {
		t.Errorf("the sign-out did not revoke the login: %s", tokens)
	}
}
