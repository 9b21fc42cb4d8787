package dashboard_test

import (
	"context"
	"fmt"
	"html"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/visitor"
	"github.com/muster/muster/proto/userkey"
)

// TestAdminPages uses one cluster for the pages of users, the audit log, backups and health.
func TestAdminPages(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 3, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		admin := visitor.WithLink(c, session.Admin)
		admin.Expect("GET /users", 200, "No users yet")
		manageUsers(c, admin)
		manageOwnAccount(c, admin)
		readAuditLog(ctx, c, admin)
		manageBackups(ctx, c, admin)
		loseManagers(c, admin)
	})
}

// captures returns the first group of each match in a response's HTML.
func captures(w *httptest.ResponseRecorder, pattern string) (all []string) {
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(w.Body.String(), -1) {
		all = append(all, html.UnescapeString(match[1]))
	}
	return all
}

// issueToken creates a token on the page, as a browser that accepts compression.
func issueToken(c *cluster.Cluster, admin *visitor.Visitor, user, form string) userkey.Token {
	admin.Header.Set("Accept-Encoding", "gzip")
	defer admin.Header.Del("Accept-Encoding")
	w := admin.Expect("POST /users/"+user+"/tokens?"+form, 200, "Expires .* token .* Revoke .*shown only once")
	secrets := captures(w, `(MSTRUSR-[\w-]+)`)
	if h := w.Header(); len(secrets) != 1 || h.Get("Content-Encoding")+h.Get("Location") != "" || h.Get("Cache-Control") != "no-store" {
		c.T().Fatalf("%d tokens in a response with the header %v", len(secrets), h)
	}
	token, err := userkey.ParseToken(secrets[0])
	if err != nil {
		c.T().Fatal(err)
	}
	return token
}

func manageUsers(c *cluster.Cluster, admin *visitor.Visitor) {
	for form, cause := range map[string]string{
		"name=<b>&role=viewer":             "user name",
		"name=%ff&role=viewer":             "name.* UTF-8",
		"name=root&role=viewer":            "reserved",
		"name=x&role=boss":                 "use viewer, deployer",
		"name=x&role=admin&stack=a":        "cannot have a scope",
		"name=x&role=deployer&stack=+":     "pattern",
		"name=x&role=deployer&labels=team": "label=KEY=VALUE",
	} {
		admin.Expect("POST /users?"+form, 400, cause)
	}
	admin.Expect("GET /users", 200, "No users yet")
	admin.Expect("POST /users?name=ci@shop&role=deployer&stack=shop", 200)
	admin.Expect("POST /users?name=ci@shop&role=admin", 409, "exists")
	admin.Expect("POST /users/ci@shop/grant?role=viewer&pattern=db-*&labels=a=1,+b=2", 200)
	for _, ttl := range []string{"never", "-1h", "0", "99999999d"} {
		admin.Expect("POST /users/ci@shop/tokens?ttl="+ttl, 400, "ttl.* at least 1s", "!MSTRUSR")
	}
	admin.Expect("POST /users/nobody/tokens?ttl=1h", 404, "no user", "!MSTRUSR")
	issueToken(c, admin, "ci@shop", "ttl=1s&description=old")
	token := issueToken(c, admin, "ci@shop", "ttl=30d&description="+url.QueryEscape("<i>pipeline\x1b"))
	ci := visitor.New(c).SignIn("user-token=" + token.Secret())
	ci.Expect("POST /services/none/remove", 404)
	time.Sleep(2 * time.Second)

	admin.Expect("GET /users?q=stack=shop", 200, `ci@shop enabled deployer,stack=shop viewer,name=db-\*,label=a=1,label=b=2 1 in 4 weeks`)
	admin.Expect("GET /users?q=zz", 200, "No user matches")
	admin.Expect("GET /users/ci@shop", 200, "!MSTRUSR", "old .* expired", token.ID()[:12]+` token &lt;i&gt;pipeline\\x1b .* in 4 weeks \d seconds ago`,
		`service name=db-\S+ read, logs stack=shop: read, logs, create`, "stack stack=shop: read, deploy, remove", "!audit read")
	admin.Expect("GET /users/ci@shop?can=deploy+stack/shop", 200, `Allowed\.`)
	admin.Expect("GET /users/ci@shop?can=deploy+stack/bank", 200, "Not allowed: .*bank")
	admin.Expect("GET /users/ci@shop?can=deploy", 400, "VERB KIND", "Credentials")
	admin.Expect("GET /users/%ff", 400, "UTF-8")
	admin.Expect("GET /users/%3Cb%3E", 404, "no user .*&lt;b&gt;")

	for _, request := range []string{"GET /users", "GET /users/ci@shop", "GET /audit", "POST /users/ci@shop/grant?role=admin", "POST /users/ci@shop/tokens?ttl=1h"} {
		ci.Expect(request, 403, "!MSTRUSR|pipeline")
		visitor.WithLink(c, session.Operator).Expect(request, 403)
	}
	admin.Expect("POST /users/ci@shop/revoke-role?grant=deployer", 404, "does not have the role")
	admin.Expect("POST /users/ci@shop/revoke-role?grant=deployer,stack=shop", 200)
	ci.Expect("GET /account", 200, "!stack=shop:")
	admin.Expect("POST /users/ci@shop/disable", 200)
	stale := hiddenField(c.T(), admin.Expect("GET /users/ci@shop", 200, "ci@shop disabled Enable"), "version")
	ci.Expect("GET /account", 401)
	admin.Expect("POST /users/ci@shop/enable", 200)
	time.Sleep(time.Second) // wait for replication, because a follower may authenticate the next call
	ci = visitor.New(c).SignIn("user-token=" + token.Secret())
	admin.Expect("POST /users/ci@shop/revoke?id="+token.ID(), 200)
	ci.Expect("GET /account", 401)
	admin.Expect("POST /users/ci@shop/remove?"+stale, 409, "has changed")
	admin.Expect("POST /users/ci@shop/remove?"+hiddenField(c.T(), admin.Expect("GET /users/ci@shop", 200), "version"), 200)
	admin.Expect("GET /users/ci@shop", 404)
}

func manageOwnAccount(c *cluster.Cluster, admin *visitor.Visitor) {
	other, own := visitor.NewUser(c, "nobody"), visitor.NewUser(c, "dev", "deployer,stack=a")
	spare := issueToken(c, admin, "dev", "ttl=1h&description=laptop")
	dev := visitor.New(c).SignIn("user-token=" + own.Secret())
	dev.Expect("GET /account?can=update+node", 200, "User dev", "laptop .* Revoke .* this session", "Not allowed: .*operator", "Only an admin", "!Grant a role|Last audited")
	visitor.New(c).SignIn("user-token="+other.Secret()).Expect("GET /account", 200, "No role", "self read, revoke")

	// The dashboard itself must deny this revocation. A session from a sign-in link makes its calls as root, so the
	// cluster would let that session revoke any credential.
	viewer := visitor.WithLink(c, session.Viewer)
	viewer.Expect("GET /account", 200, "dashboard:viewer", "limits this session to the role viewer", "!manage")
	viewer.Expect("POST /account/revoke?id="+other.ID(), 403)
	admin.Expect("POST /account/revoke?id="+other.ID(), 404)
	dev.Expect("POST /account/revoke?id="+other.ID(), 404)
	admin.Expect("POST /users/dev/revoke?id="+other.ID(), 404)
	admin.Expect("POST /users/dev/revoke?id=", 404)
	admin.Expect("GET /users/nobody", 200, other.ID()[:12])

	dev.Expect("POST /account/revoke?id="+spare.ID(), 200)
	dev.Expect("GET /account", 200, "!laptop")
	dev.Expect("POST /nodes/m1/availability?availability=drain", 403)
	dev.Expect("POST /services/b_db/remove", 404)
	visitor.AsUser(c, "ada", "admin").Expect("GET /account", 200, "this session", "Create a token", "user manage")
}

func readAuditLog(ctx context.Context, c *cluster.Cluster, admin *visitor.Visitor) {
	runOnM1(ctx, c, "service create -d --name web -e KEY=s3cret nginx:1", "service update -d --mount-add type=tmpfs,target=/<b>x web")
	visitor.AsUser(c, "ci-a", "deployer,stack=a").Expect("POST /services/web/remove", 403)
	time.Sleep(time.Second)
	admin.Expect("GET /audit", 200, "denied ci-a .* ok root UpdateService update service web .*&lt;b&gt;x .* CreateService create service web", "!s3cret|MSTRUSR")
	admin.Expect("GET /audit?user=ci-a&result=denied&since=1h", 200, "denied ci-a", "!ok root")
	admin.Expect("GET /audit?object=user/ci@shop", 200, "dashboard:admin RemoveUser .* CreateUser", "!ci-a")
	admin.Expect("GET /audit?until=1h", 200, "No record matches")
	created := admin.Expect("GET /audit?q=method=CreateService", 200, "!CreateService .*CreateService .*CreateService")
	admin.Expect("GET "+captures(created, `href="(/audit/record[^"]+)"`)[0], 200, "Method CreateService User root", "create service web", "!s3cret")
	admin.Expect("GET /audit/record?id=none&time=1h", 404, "no audit record")
	for _, query := range []string{"result=bad", "q=bad", "since=bad", "from=bad", "skip=bad", "q=method=bad"} {
		admin.Expect("GET /audit?"+query, 400, "bad")
	}
	admin.Expect("GET /audit?since=1m&until=1h", 400, "later than")

	// Pagination must list each record once, even though the fake clock gives many records the same time.
	var want, got []string
	for i := range 120 {
		want = slices.Insert(want, 0, fmt.Sprint("u", i))
		admin.Expect("POST /users?role=viewer&name="+want[0], 200)
	}
	time.Sleep(time.Second) // managers write their audit logs after the response
	for next := []string{"/audit?q=method=CreateUser"}; len(next) > 0 && len(got) <= len(want); {
		w := admin.Expect("GET "+next[0], 200)
		got, next = append(got, captures(w, `href="/users/(u\d+)"`)...), captures(w, `href="([^"]+)" rel="next"`)
		// A new record must not shift the remaining pages.
		admin.Expect(fmt.Sprint("POST /users?role=viewer&name=late", len(got)), 200)
	}
	if !slices.Equal(got, want) {
		c.T().Errorf("the pages of the audit log list %v, want %v", got, want)
	}
	admin.Expect("GET /users?page=3", 200, `101–12\d of`)
}

func manageBackups(ctx context.Context, c *cluster.Cluster, admin *visitor.Visitor) {
	c.WorkDir = c.T().TempDir()
	viewer, dir := visitor.AsUser(c, "vera", "viewer"), filepath.Join(c.WorkDir, "<i>backups")
	admin.Expect("GET /backups", 200, "not scheduled", "Warning: no backups are scheduled", "!Back up now")
	admin.Expect("POST /backups/run", 404, "no backup schedule")
	admin.Expect("GET /health", 200, "Health healthy Cluster", "no backups are scheduled")
	admin.Expect("GET /", 200, "Backups : no backups are scheduled")
	viewer.Expect("GET /", 200, "!no backups")
	viewer.Expect("GET /health", 200, "found no problems", "Voters reachable 3 of 3", "Failures tolerated 1", "Root certificate expires 20")

	if err := os.Mkdir(dir, 0o700); err != nil {
		c.T().Fatal(err)
	}
	runOnM1(ctx, c, "swarm backup keygen key", "swarm backup schedule set -R key.pub --keep 2 "+dir)
	time.Sleep(5 * time.Second)
	admin.Expect("POST /backups/run", 200)
	w := admin.Expect("GET /backups", 200, "up to date Back up now", "&lt;i&gt;backups", `Stored backups .*\.age .* [56] seconds ago .*\.age`, "Encrypted to age1", "!Warning")
	if len(captures(w, `(keeps the newest 2)`)) != 1 {
		c.T().Error("the confirmation does not mention the backup that would be deleted")
	}
	viewer.Expect("GET /backups", 200, "last success", "Only an admin", "!Back up now")
	viewer.Expect("POST /backups/run", 403)
	visitor.WithLink(c, session.Operator).Expect("GET /backups", 200, "Only an admin", "!Back up now")

	if err := os.Rename(dir, dir+".moved"); err != nil {
		c.T().Fatal(err)
	}
	if err := os.WriteFile(dir, nil, 0o600); err != nil {
		c.T().Fatal(err)
	}
	admin.Expect("POST /backups/run", 409, "not a directory")
	runOnM1(ctx, c, "swarm backup schedule set -d -R key.pub "+dir)
	time.Sleep(time.Second)
	admin.Expect("GET /backups", 200, "failing", `backups fail \(1 in a row\)`, "last failure .* not a directory", "cannot be listed")
	admin.Expect("GET /health", 200, "unhealthy", "error backup-failed cluster .* scheduled backups to .*&lt;i&gt;backups fail", "!in a row")
	runOnM1(ctx, c, "swarm backup schedule rm")
}

func loseManagers(c *cluster.Cluster, admin *visitor.Visitor) {
	scoped := visitor.AsUser(c, "ci-b", "deployer,stack=b")
	c.Crash(c.Nodes["m3"])
	time.Sleep(5 * time.Second)
	scoped.Expect("GET /health", 200, "unhealthy", "error daemon-stopped node m3 .*it is down", "m3 Unreachable", "Failures tolerated 0", "!Diagnose|· Silence")
	start := time.Now()
	scoped.Expect("GET /", 200)
	if took := time.Since(start); took > 200*time.Millisecond {
		c.T().Errorf("with a manager down, the overview took %s", took)
	}
	scoped.Follow("/").Await(time.Minute, "error daemon-stopped node m3")
	admin.Expect("GET /audit?q=method=CreateService", 200, "the audit log of m3 is omitted", "create service web")

	c.Crash(c.Nodes["m2"])
	time.Sleep(5 * time.Second)
	for _, v := range []*visitor.Visitor{admin, scoped} {
		v.Expect("GET /health", 200, "Health no quorum", "swarm recover", "Voters reachable 1 of 3", "Leader none")
	}
	admin.Expect("GET /audit?q=method=CreateService", 200, "create service web")
	admin.Expect("GET /users", 502, "no quorum", "Check the cluster")
	admin.Expect("POST /services/web/restart", 502, "no quorum", "may still be applied")
}
