package golden

import (
	"crypto/ecdsa"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/muster/muster/integration/internal/localregistry"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/releases"
)

// goldenIssuerKey is the file with the certificate and the key of the CI system. The key also signs its ID tokens.
const goldenIssuerKey = "issuer.pem"

// goldenIssuer is the CI system that the user ci trusts.
type goldenIssuer struct {
	url string
	key *ecdsa.PrivateKey
}

// serveGoldenIssuer runs the issuer until the test ends.
func serveGoldenIssuer(t *testing.T, c *fleet.Fleet, keyFile string) goldenIssuer {
	t.Helper()
	addr := c.Clients[0].Addr.String() + ":8443"
	pair := story.Try(tls.LoadX509KeyPair(keyFile, keyFile)).Must(t)
	issuer := goldenIssuer{url: "https://" + addr, key: pair.PrivateKey.(*ecdsa.PrivateKey)}
	server := &oidctest.Server{
		PublicKeys: []oidctest.PublicKey{{PublicKey: issuer.key.Public(), KeyID: "key", Algorithm: oidc.ES256}},
		Algorithms: []string{oidc.ES256},
	}
	server.SetIssuer(issuer.url)
	listener := story.Try(c.Clients[0].Listen(t.Context(), addr)).Must(t)
	t.Cleanup(func() { listener.Close() })
	go func() {
		_ = http.Serve(tls.NewListener(listener, &tls.Config{Certificates: []tls.Certificate{pair}}), server)
	}()
	return issuer
}

// tokenFile returns a file with the ID token of a job on the given branch.
func (i goldenIssuer) tokenFile(t *testing.T, manager *nodes.Node, branch string, issued time.Time) string {
	t.Helper()
	cluster := strings.TrimSpace(manager.MustMuster("info", "--format", "{{.Swarm.Cluster.ID}}"))
	claims := fmt.Sprintf(`{"iss": %q, "aud": %q, "sub": "job", "iat": %d, "exp": %d, "repository_id": "4711", "ref": %q}`,
		i.url, cluster, issued.Unix(), issued.Add(time.Hour).Unix(), branch)
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte(oidctest.SignIDToken(i.key, "key", oidc.ES256, claims)), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// checkTrust checks that a job's stored login works, and that the stored trust admits only the jobs of one branch. now
// is the time on the nodes' clocks.
func checkTrust(t *testing.T, c *fleet.Fleet, release releases.Release, now time.Time) {
	t.Helper()
	manager, muster := c.Nodes[0], contextClient(t, release, c.Nodes[1])
	if r := muster("--context ci service update --detach --label-add job=yes shop_app"); r.Exit != 0 {
		t.Errorf("the stored login of a job cannot update a service: %+v", r)
	}
	issuer := serveGoldenIssuer(t, c, release.Golden(goldenIssuerKey))
	const logIn = "--context ci auth login --ci --id-token-file "
	story.FailsWith(t, muster(logIn+issuer.tokenFile(t, manager, "dev", now)), `"ref" is "dev"`)
	if r := muster(logIn + issuer.tokenFile(t, manager, "main", now)); r.Exit != 0 {
		t.Errorf("a job of the trusted branch cannot log in: %+v", r)
	}
}

// checkJoinTokens lets the spare node join with the stored tokens, and then leave and stop.
func checkJoinTokens(t *testing.T, c *fleet.Fleet, release releases.Release) {
	t.Helper()
	manager, spare := c.Nodes[0], c.Spare[0]
	// A drained node gets no images, which the later restore must take from the backup.
	join := func(file string) nodes.Result {
		token := strings.TrimSpace(string(story.Try(os.ReadFile(release.Golden(file))).Must(t)))
		return spare.Muster("swarm", "join", "--token", token, "--availability", "drain",
			"--advertise-addr", spare.Addr.String(), manager.Addr.String())
	}
	spare.Start()
	story.FailsWith(t, join("expired.token"), "expired")
	if r := join("valid.token"); r.Exit != 0 {
		t.Fatalf("the token that has not expired is rejected: %+v", r)
	}
	story.WantOutput(t, manager.MustMuster("node", "inspect", "--format", "zone={{.Spec.Labels.zone}}", spare.Name), "zone=b")
	spare.MustMuster("swarm", "leave")
	story.FailsWith(t, join("valid.token"), "already used")
	spare.Stop()
}

// goldenRegistry returns the address of the registry whose tag app:1 the services pending and rejected follow.
func goldenRegistry(c *fleet.Fleet) string { return c.Clients[0].Addr.String() + ":5000" }

// serveGoldenRegistry runs an empty registry until the test ends, and returns a function that moves the tag app:1 to a
// new version of the image server:1.
func serveGoldenRegistry(t *testing.T, c *fleet.Fleet) (pushVersion func(version string)) {
	t.Helper()
	addr := goldenRegistry(c)
	localregistry.Serve(t, c.Clients[0], addr)
	localregistry.WriteHosts(t, goldenRegistryDir, addr, fmt.Sprintf("server = %q\n", "http://"+addr))
	base := story.Try(tarball.ImageFromPath(goldenImage(t), nil)).Must(t)
	config := story.Try(base.ConfigFile()).Must(t).Config
	return func(version string) {
		config.Labels = map[string]string{"version": version}
		localregistry.Push(t, c.Clients[0], story.Try(mutate.Config(base, config)).Must(t), addr+"/app:1")
	}
}

// checkImageUpdates applies a new version with the stored registry login.
func checkImageUpdates(t *testing.T, c *fleet.Fleet) {
	t.Helper()
	manager := c.Nodes[0]
	pushVersion := serveGoldenRegistry(t, c)
	pushVersion("3")
	manager.MustMuster("service", "update-image", "-q", "pending")
	story.WantOutput(t, manager.MustMuster("image", "updates", "--format", "{{.Service}}: {{.Status}}"),
		"pending: up to date", "rejected: rolled back")
}

// awaitFence waits until the writer of the volume journal is behind the fence of its lease.
func awaitFence(t *testing.T, c *fleet.Fleet) {
	t.Helper()
	c.Eventually("the fence of the volume journal", fleet.Converge, func() error {
		writers := c.PIDs("/server /journal/file")[c.Nodes[1].Name]
		if len(writers) == 0 {
			return errors.New("the writer is not running")
		}
		_, err := nodes.NamespaceOf(writers[0]).Output(t.Context(), "nft", "list", "table", "inet", "muster_fence")
		return err
	})
}
