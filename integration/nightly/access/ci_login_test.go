package access

import (
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"

	"github.com/muster/muster/client/contexts"
	"github.com/muster/muster/integration/internal/localregistry"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/kubectl"
	"github.com/muster/muster/integration/pack"
)

// ciJob runs a command of a job, and checks its exit status and output.
type ciJob func(stdin, line string, status int, pattern string) string

// TestCIJobsDeployWithoutASecret uses kube-apiserver as the issuer. A namespace takes the place of a repository, and a
// service account that of a branch.
func TestCIJobsDeployWithoutASecret(t *testing.T) {
	t.Parallel()
	const jobs = 20
	certs := t.TempDir()
	c := fleet.Start(t, 1, 1, kubectl.Flag, "--registry-dir", certs)
	manager := c.Nodes[0]
	c.Load(pack.Busybox("busybox:latest"))
	issuer := kubectl.NewIssuer(t, c.Clients[0])
	for _, repository := range []string{"shop", "blog"} {
		issuer.Must("create", "namespace", repository)
		issuer.Must("create", "serviceaccount", "-n", repository, "main")
	}
	issuer.Must("create", "serviceaccount", "-n", "shop", "dev")
	manager.MustMuster("user", "create", "--role", "deployer,stack=shop*", "ci")
	manager.MustMuster("user", "trust", "add", "ci", "main", "--issuer", issuer.URL, "--ca", issuer.CA,
		"--claim", "kubernetes.io/namespace=shop", "--claim", "kubernetes.io/serviceaccount/name=main")
	exported := manager.MustMuster("context", "export", "prod", "-", "--ci")
	public, err := contexts.Parse([]byte(exported))
	if err != nil || public.HasCredential() {
		t.Fatalf("the exported context has a secret, or is invalid: %v", err)
	}
	token := func(repository, branch, audience string) string {
		return strings.TrimSpace(issuer.Must("create", "token", "-n", repository, branch, "--audience", audience))
	}
	newJob := func(idToken string) ciJob {
		dir := t.TempDir()
		run := func(stdin, line string, status int, pattern string) string {
			cmd := manager.MusterCommand(t.Context(), strings.Fields(line)...)
			cmd.Env = append(cmd.Env, "MUSTER_HOST=", "MUSTER_CONTEXT_DIR="+dir, "DOCKER_CONFIG="+dir, "MUSTER_ID_TOKEN="+idToken)
			cmd.Stdin = strings.NewReader(stdin)
			r, err := manager.Run(cmd)
			if err != nil || r.Exit != status || !regexp.MustCompile(pattern).MatchString(r.Stdout+r.Stderr) {
				t.Errorf("%s: %+v, %v; want status %d and %q", line, r, err, status, pattern)
			}
			return r.Stdout
		}
		run(exported, "context import prod -", 0, "")
		run("", "context use prod", 0, "")
		return run
	}

	var tokens []string
	for range jobs {
		tokens = append(tokens, token("shop", "main", public.Cluster))
	}
	var running sync.WaitGroup
	for n, idToken := range tokens {
		running.Go(func() {
			job := newJob(idToken)
			job("", "auth login --ci", 0, "Logged in as ci")
			job(`services: {web: {image: "busybox:latest", command: "sleep 1d", stop_grace_period: 0s}}`, fmt.Sprintf("stack deploy -d -c - shop%d", n), 0, "")
		})
	}
	running.Wait()
	for n := range jobs {
		c.AwaitRunning(fmt.Sprintf("shop%d_web", n), 1)
	}

	for want, idToken := range map[string]string{
		`"kubernetes.io/namespace" is "blog"`:          token("blog", "main", public.Cluster),
		`"kubernetes.io/serviceaccount/name" is "dev"`: token("shop", "dev", public.Cluster),
		"audience":          token("shop", "main", "another-cluster"),
		"already been used": tokens[0],
		"token is expired":  expiredCopy(t, issuer, tokens[0]),
	} {
		newJob(idToken)("", "auth login --ci", 1, want)
	}

	job := newJob(token("shop", "main", public.Cluster))
	job("", "auth login --ci", 0, "")
	registry := c.Clients[0].Addr.String() + ":5000"
	localregistry.Serve(t, c.Clients[0], registry)
	localregistry.WriteHosts(t, certs, registry, fmt.Sprintf("server = %q\n", "http://"+registry))
	buildPushAndDeploy(t, job, registry)
	c.AwaitRunning("shop_web", 1)
	kubectl.New(t, manager).Must("create", "namespace", "shop-kube")
	asJob := kubectl.FromConfig(t, &manager.Namespace, job("", "kube config -n shop-kube", 0, ""))
	asJob.Must("create", "configmap", "settings")
	records := manager.MustMuster("audit", "--filter", "user=ci")
	for _, method := range []string{"Apply", "WriteDocuments"} {
		if !regexp.MustCompile(`ok ` + method + ` .*repository=\S*shop:main\S*, run=\S`).MatchString(records) {
			t.Errorf("no record of %s names the job:\n%s", method, records)
		}
	}
	manager.MustMuster("user", "trust", "rm", "ci", "main")
	job("", "stack ls", 1, "revoked")
	if r := asJob.Run("", "get", "configmaps"); r.Exit == 0 {
		t.Errorf("kubectl works after the trust was removed: %+v", r)
	}
}

// buildPushAndDeploy runs the steps of the guide's workflows that follow the login.
func buildPushAndDeploy(t *testing.T, job ciJob, registry string) {
	t.Helper()
	dir, image := t.TempDir(), registry+"/shop/web:1"
	if err := os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte("FROM busybox\nRUN touch /built\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	job(localregistry.Password, "login --username "+localregistry.User+" --password-stdin "+registry, 0, "")
	job("", "build --tag "+image+" --push "+dir, 0, "")
	job("", "image rm "+image, 0, "") // so that the deploy needs the registry
	job(`services: {web: {image: "`+image+`", command: "sleep 1d", stop_grace_period: 0s}}`, "stack deploy --with-registry-auth -c - shop", 0, "")
}

// expiredCopy signs a copy of a token, which expired when it was issued, with the issuer's key. The issuer's
// own tokens last at least 10 minutes.
func expiredCopy(t *testing.T, issuer kubectl.Issuer, idToken string) string {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	keyPEM, err := os.ReadFile(issuer.Key)
	check(err)
	block, _ := pem.Decode(keyPEM)
	key, err := x509.ParseECPrivateKey(block.Bytes)
	check(err)
	payload, err := base64.RawURLEncoding.DecodeString(strings.Split(idToken, ".")[1])
	check(err)
	var claims map[string]json.RawMessage
	check(json.Unmarshal(payload, &claims))
	claims["exp"] = claims["iat"]
	payload, err = json.Marshal(claims)
	check(err)
	return oidctest.SignIDToken(key, "", oidc.ES256, string(payload))
}
