package access

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/manager/login/logintest"
	"github.com/muster/muster/raftstore/state"
)

// TestLoginThroughAProvider has two users. An admin works on m1. Alice works on a host outside the cluster, with a
// context that points to a follower.
func TestLoginThroughAProvider(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 2, Idle: 1}, func(ctx context.Context, c *cluster.Cluster) {
		t := c.T()
		port, addr, err := cluster.Listen(c.Leader(), 8443)
		if err != nil {
			t.Fatal(err)
		}
		provider := logintest.New(t, port, addr)
		defer provider.Close()
		ca := filepath.Join(t.TempDir(), "ca.pem")
		if err := os.WriteFile(ca, provider.CA, 0o600); err != nil {
			t.Fatal(err)
		}
		on := func(node string) func(line string, status int, pattern string) string {
			return func(line string, status int, pattern string) string {
				t.Helper()
				got := c.Nodes[node].Muster(ctx, strings.Fields(line)...)
				if got.Status != status || !regexp.MustCompile("(?s)"+pattern).MatchString(got.Err+got.Out) {
					t.Fatalf("%s: %+v, want status %d and %q", line, got, status, pattern)
				}
				return got.Out
			}
		}
		admin, alice := on("m1"), on("i1")
		const name = "oidc:alice@example.com"
		logins := func() int {
			u, _ := state.UsersOf(c.State()).Named(name)
			return len(u.GetCredentials())
		}

		admin("context export prod - --oidc", 1, "no identity provider")
		admin("auth oidc grant dev viewer", 1, "no identity provider")
		admin("auth oidc set --ttl 2m", 2, "--issuer and --client-id are required")
		admin("auth oidc set --issuer http://"+addr+" --client-id muster", 2, "use an https URL")
		admin("auth oidc set --issuer "+provider.Issuer+" --client-id muster --scope a --ttl 1h --ca "+ca, 0, "")
		admin("auth oidc set --ttl 1m --scope email --scope groups", 0, "")
		admin("auth oidc grant dev viewer deployer,stack=shop", 0, "^dev\n$")
		admin("auth oidc inspect --pretty", 0, `custom.*openid email groups\n.*1m0s.*dev: viewer deployer,stack=shop`)
		admin("auth login", 2, "cannot store a login")
		exported := admin("context export prod - --oidc --endpoint tcp://"+c.Others(c.Leader())[0].ControlAddr(), 0, "")
		c.Nodes["i1"].MusterWith(ctx, exported, "context", "import", "prod", "-")
		alice("context use prod", 0, "")
		alice("service ls", 1, `no credential: run "muster auth login"`)

		for errorCode, want := range map[string]string{"access_denied": "was denied", "expired_token": "not confirmed", "authorization_pending": "not confirmed"} {
			provider.Answer(nil, errorCode)
			alice("auth login", 1, want)
		}
		// The same body serves as the discovery document and as the device authorization response.
		provider.Break(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"issuer":%q, "device_authorization_endpoint":%[1]q, "interval":-1}`, provider.Issuer)
		})
		alice("auth login", 1, "polling interval of -1 seconds")
		provider.Break(nil)
		provider.Answer(logintest.Claims{"groups": "sales"}, "")
		alice("auth login", 1, "not in any group that has a role")
		provider.Answer(nil, "")
		provider.RequireSecret("published")
		alice("auth login", 1, "invalid_client")
		admin("auth oidc set --client-secret published", 0, "")
		provider.LosePolls(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", "10")
			w.WriteHeader(http.StatusServiceUnavailable)
		})
		start := time.Now()
		alice("auth login", 0, "/activate and confirm the code WDJB-MJHT.*EOF.*503.*Logged in as "+name)
		if took := time.Since(start); took < 21*time.Second { // the polling interval starts at 1 s and doubles twice
			t.Errorf("the login took %s, so it did not back off", took)
		}
		provider.RequireSecret("")
		admin("auth oidc set --client-secret=", 0, "")
		alice("auth whoami", 0, name+".*viewer deployer,stack=shop")
		alice("auth oidc grant dev admin", 1, "needs the role admin")
		admin("audit -f method=Login", 0, `denied Login \(user=anonymous.*not in any group.*id_token=\(hidden\)\n\S+ ok Login \(user=`+name+`, credential=\w+, source=\d`)
		for _, n := range c.Managers() {
			if written := auditFiles(c, n); regexp.MustCompile(`eyJ[\w-]{10}`).MatchString(written) {
				t.Errorf("the audit log contains an ID token: %s", written)
			}
		}
		admin("user inspect --pretty "+name, 0, "1 at "+provider.Issuer+".*Groups: +dev")
		admin("role grant "+name+" admin", 1, "roles of its groups")
		admin("token create "+name, 1, "only by")
		admin("user create oidc:bob@example.com", 2, "is reserved")

		// A second login replaces the first, and a logout revokes it.
		if alice("auth login", 0, ""); logins() != 1 {
			t.Errorf("%d logins after the second login, want 1", logins())
		}
		if alice("auth logout", 0, "Logged out"); logins() != 0 {
			t.Errorf("%d logins after the logout, want 0", logins())
		}
		alice("service ls", 1, "no credential")

		alice("auth login", 0, "")
		time.Sleep(time.Minute + time.Second)
		alice("service ls", 1, `^muster: the login of context prod expired on \S+: run "muster auth login"\n$`)

		alice("auth login", 0, "")
		admin("auth oidc revoke dev deployer,stack=shop", 0, "")
		admin("auth oidc revoke dev deployer,stack=shop", 1, "does not have the role")
		alice("auth can-i deploy stack/shop", 1, "has viewer")

		// Removing the provider also ends calls in progress.
		removed := make(chan cluster.Output, 1)
		time.AfterFunc(time.Second, func() { removed <- c.Nodes["m1"].Muster(ctx, "auth", "oidc", "rm") })
		alice("events", 1, "the login of user "+name+" expired")
		if got := <-removed; got.Status != 0 {
			t.Errorf("auth oidc rm: %+v", got)
		}
		alice("service ls", 1, "the login of user "+name+" expired")
		alice("auth login", 1, "no identity provider")
		alice("auth logout", 0, "^Logged out")
	})
}
