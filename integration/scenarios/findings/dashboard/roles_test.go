package dashboard_test

import (
	"context"
	"html"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/client"
	"github.com/muster/muster/client/contexts"
	"github.com/muster/muster/gateway/dashboard"
	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/visitor"
	"github.com/muster/muster/proto/id"
)

// throughContext returns a visitor of the dashboard that "muster dashboard" serves with a user's context.
func throughContext(ctx context.Context, c *cluster.Cluster, user string) (*visitor.Visitor, *grpc.ClientConn) {
	t := c.T()
	exported, err := contexts.Parse([]byte(c.Leader().Muster(ctx, "context", "export", "prod", "-", "--user", user).Out))
	if err != nil {
		t.Fatal(err)
	}
	conn, err := client.DialContext(ctx, client.Config{Dial: dialFrom(c.Leader())}, exported)
	if err != nil {
		t.Fatal(err)
	}
	return visitor.Configured(c, func(cfg *dashboard.Config) {
		cfg.Users, cfg.Context, cfg.Connect = false, "prod", func() (grpc.ClientConnInterface, error) { return conn, nil }
	}), conn
}

var postTarget = regexp.MustCompile(`method="post" action="([^"]+)"|formaction="([^"]+)"`)

// actionsOf returns the paths that the forms of a page post to, except for the sign-out.
func actionsOf(page string) (paths []string) {
	for _, match := range postTarget.FindAllStringSubmatch(page, -1) {
		if target := match[1] + match[2]; target != "/logout" {
			paths = append(paths, html.UnescapeString(target))
		}
	}
	return paths
}

// expectActions compares the last path segments of a page's actions, in alphabetical order.
func expectActions(t *testing.T, v *visitor.Visitor, page, want string) {
	t.Helper()
	var got []string
	for _, target := range actionsOf(v.Expect("GET "+page, 200).Body.String()) {
		got = append(got, path.Base(target))
	}
	if slices.Sort(got); strings.Join(slices.Compact(got), " ") != want {
		t.Errorf("%s has the actions %q, want %q", page, got, want)
	}
}

func TestSessionsHaveTheRolesOfTheirUser(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 2, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		t := c.T()
		const inA = " --label com.docker.stack.namespace=a "
		runOnM1(ctx, c, "service create --name a_web -e KEY=s3cret"+inA+"nginx:1", "service create --name a_agent --cap-add SYS_ADMIN"+inA+"nginx:1",
			"service create --name b_web nginx:1")
		token := visitor.NewUser(c, "eve", "viewer")
		eve, ci := visitor.New(c), visitor.AsUser(c, "ci", "deployer,stack=a", "viewer")
		signedIn := eve.Expect("POST /login?next=/nodes&user-token="+token.Secret(), 200)
		if eve.KeepSession(signedIn); !strings.Contains(signedIn.Body.String(), `href="/nodes"`) {
			t.Errorf("the sign-in does not return to the requested page: %s", signedIn.Body)
		}
		eve.Expect("GET /services/a_web/spec", 200, "s3cret", "eve", "cluster "+id.Short(c.State().Cluster().GetId()))
		expectActions(t, eve, "/services/a_web", "")
		eve.Expect("POST /services/a_web/scale?replicas=2", 403, `"update service" needs the role deployer; user eve has viewer`)
		eve.Expect("GET /services/a_web/update", 403, "needs the role deployer", "Sign out")
		expectActions(t, ci, "/nodes/m1", "")
		ci.Expect("POST /nodes/m1/availability?availability=drain", 403, "needs the role operator without a scope")
		expectActions(t, ci, "/services/a_web", "remove restart scale")
		expectActions(t, ci, "/services/b_web", "")
		ci.Expect("GET /services/b_web/update", 403, "with a scope that covers it")
		expectActions(t, ci, "/services/a_agent", "remove")
		ci.Expect("GET /services/a_agent/update", 403, "needs the role admin")
		ci.Expect("GET /tasks/"+c.Serving("a_agent")[0].GetId()+"/shell", 403, "needs the role admin")

		t.Log("a link has the permissions of the context that serves it")
		link, conn := throughContext(ctx, c, "eve")
		defer conn.Close()
		link.Expect("GET /login", 200, "muster dashboard", "!token")
		link.OpenLink(session.Viewer).Expect("GET /account", 200, "limits this session", "!Credentials|has no user")
		link.OpenLink(session.Admin).Expect("GET /services/a_web", 200, "prod", "eve", "!admin")
		expectActions(t, link, "/services/a_web", "")
		link.Expect("POST /services/a_web/restart", 403, "needs the role deployer")
		link.Expect("GET /account", 200, "Credentials")

		t.Log("a live page follows changes of the user's roles")
		live := eve.Follow("/services/a_web")
		live.Await(time.Second, "a_web")
		runOnM1(ctx, c, "role grant eve deployer")
		live.Await(10*time.Second, "Restart")
		link.Expect("GET /services/a_web", 200, "Restart")
		link.OpenLink(session.Viewer).Expect("GET /services/a_web", 200, "limited to viewer", "!Restart")
		runOnM1(ctx, c, "role revoke eve deployer", "role revoke eve viewer")
		live.Await(10*time.Second, "Permission denied .*user eve has no role")
		runOnM1(ctx, c, "role grant eve viewer")
		live.Await(10*time.Second, "a_web running")
		runOnM1(ctx, c, "token revoke "+token.ID())
		live.Await(10*time.Second, "event: ended")
		eve.Expect("GET /", 401, "not signed in")

		t.Log("diagnosis needs no quorum")
		c.Crash(c.Nodes["m2"])
		time.Sleep(10 * time.Second)
		ci.Expect("GET /nodes/self/why", 200, "no quorum", "deployer,stack=a")
		c.Restart(c.Nodes["m2"])
		time.Sleep(30 * time.Second)
		runOnM1(ctx, c, "user disable ci")
		time.Sleep(time.Second)
		ci.Expect("GET /", 401, "user ci is disabled", "Sign in with a token")
	})
}
