package access

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/manager/login/logintest"
	"github.com/muster/muster/worker/executor/executortest"
)

// TestCIJobsLogIn runs jobs on one host outside the cluster. Each job has its own context, which points to a follower.
func TestCIJobsLogIn(t *testing.T) {
	const jobs = 20
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1, Idle: 1}, func(ctx context.Context, c *cluster.Cluster) {
		t := c.T()
		port, addr, err := cluster.Listen(c.Leader(), 8443)
		if err != nil {
			t.Fatal(err)
		}
		issuer := logintest.New(t, port, addr)
		defer issuer.Close()
		ca := filepath.Join(t.TempDir(), "ca.pem")
		if err := os.WriteFile(ca, issuer.CA, 0o600); err != nil {
			t.Fatal(err)
		}
		run := func(node, input, line string, status int, pattern string) string {
			t.Helper()
			got := c.Nodes[node].MusterWith(ctx, input, strings.Fields(line)...)
			if got.Status != status || !regexp.MustCompile(pattern).MatchString(got.Err+got.Out) {
				t.Errorf("%s: %+v, want status %d and %q", line, got, status, pattern)
			}
			return got.Out
		}
		job := func(n int, input, line string, status int, pattern string) {
			t.Helper()
			run("i1", input, fmt.Sprintf("--context job%d %s", n, line), status, pattern)
		}
		token := func(n int) string {
			return issuer.Token(logintest.Claims{
				"aud": c.State().Cluster().GetId(), "repository_id": "7", "repository": "acme/shop", "sha": "c0ffee", "run_id": n,
			})
		}
		const login = "auth login --ci --id-token-file -"

		run("m1", "", "user create --role deployer,name=web* --role deployer,stack=web ci", 0, "")
		run("m1", "", "user trust add ci all --issuer https://gitlab.com --claim ref=main", 2, "project_id")
		run("m1", "", "user trust add ci main --issuer "+issuer.Issuer+" --claim repository_id=7 --ca "+os.DevNull, 2, "the file is empty")
		run("m1", "", "user trust add ci main --issuer "+issuer.Issuer+" --claim repository_id=7 --ttl 5m --ca "+ca, 0, "^main\n$")
		run("m1", "", "user trust ls", 0, `ci +main +https\S+ +5m0s +repository_id=7`)
		exported := run("m1", "", "context export prod - --ci --endpoint tcp://"+c.Others(c.Leader())[0].ControlAddr(), 0, "")
		if strings.Contains(exported, `"token"`) {
			t.Errorf("the context has a secret: %s", exported)
		}
		for n := range jobs + 1 {
			run("i1", exported, fmt.Sprintf("context import job%d -", n), 0, "")
		}
		job(0, "", "service ls", 1, "auth login --ci")
		job(0, "", "auth login --ci", 2, "no ID token")
		job(0, "\n", login, 2, "the ID token is empty")

		var tokens [jobs]string
		var running sync.WaitGroup
		for n := range jobs {
			tokens[n] = token(n)
			running.Go(func() {
				job(n, tokens[n], login, 0, "Logged in as ci")
				job(n, tokens[n], login, 0, "Logged in as ci")
				job(n, "", fmt.Sprintf("service create -d --name web%d --replicas 0 nginx", n), 0, "")
			})
		}
		running.Wait()
		job(3, "", "user trust rm ci main", 1, "admin")
		job(3, "", "user trust add ci wider --issuer https://gitlab.com --claim project_id=1", 1, "admin")
		job(3, "", "token create ci", 1, "admin")
		job(3, "", "swarm join-token create worker", 1, "admin")
		time.Sleep(5 * time.Second)
		for _, method := range []string{"ok LoginCI", "ok CreateService", "denied RemoveTrust"} {
			run("m1", "", "audit -f user=ci", 0, method+` \(user=ci, .*repository=acme/shop, commit=c0ffee, run=3\b`)
		}

		job(0, "", "auth logout", 0, "Logged out")
		time.Sleep(5 * time.Second)
		if record := run("m1", "", "audit -f method=RevokeCredential", 0, "credentials"); strings.Count(record, "credentials.") != 1 {
			t.Errorf("a logout must record one credential:\n%s", record)
		}
		c.TransferLeadership(ctx)
		job(jobs, tokens[0], login, 1, "already been used")
		job(1, "", "service ls", 0, "web1")
		c.Script("slow", executortest.Behaviour{PrepareDelay: 6 * time.Minute})
		job(1, `services: {db: {image: slow}, app: {image: nginx, depends_on: [db]}}`, "stack deploy -c - web", command.ExitTimeout,
			`(?s)(stopped waiting for service web_\w+, which keeps converging in the background: [^\n]*--ttl of trust main.*){2}`)
		time.Sleep(time.Minute)
		job(1, "", "service ls", 1, `expired on \S+: run "muster auth login --ci"`)

		last := token(1)
		job(1, last, login, 0, "Logged in")
		run("m1", "", "user trust rm ci main", 0, "")
		time.Sleep(time.Second)
		job(1, "", "service ls", 1, "revoked")
		job(1, last, login, 1, "revoked")
		job(2, token(2), login, 1, `claim "iss"`)
		for _, n := range c.Managers() {
			if written := auditFiles(c, n); regexp.MustCompile(`eyJ[\w-]{10}`).MatchString(written) {
				t.Errorf("the audit log contains an ID token: %s", written)
			}
		}
	})
}
