package bench

import (
	"crypto/rand"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/dockercli"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/load"
	"github.com/muster/muster/integration/nodes/fleet"
)

const (
	shopURL = "http://shop.example.org:80/"
	// shopRoute is the production guide's route. The benchmark turns its TLS off, because it has no ACME server.
	shopRoute = `host: "${DOMAIN:-shop.example.org}", port: 8000`
)

var composeBlock = regexp.MustCompile("(?s)```yaml file=compose.yaml\n(.*?)```")

// BenchmarkProductionDeploy times "stack deploy --build" of the production guide's stack on three managers, after an
// edit of its code. Visitors send two requests a second.
func BenchmarkProductionDeploy(b *testing.B) {
	c := startMuster(b, 3)
	c.Load(story.ShopBase())
	c.Load(story.PostgresWithClients("postgres:17"))
	shell := c.shell(b)
	shell.Dir = writeShop(b)
	deploy := func() { shell.Run(b, c.cli, "stack", "deploy", "--build") }
	deploy()

	dial := fleet.RoundRobin(&c.Clients[0].Namespace, c.Nodes...)
	visitors := load.Start(load.Config{URLs: []string{shopURL}, Dial: dial, Interval: 500 * time.Millisecond})
	defer func() { b.Logf("visitors: %s", visitors.Stop()) }()
	var took []time.Duration
	for b.Loop() {
		for range 5 {
			heading := editShop(b, shell)
			unix.Sync()
			took = append(took, timed(deploy))
			checkShop(b, dial, heading)
			if testing.Short() {
				break
			}
		}
	}
	report(b, "deploy-s", took)
}

// writeShop returns a new project directory with the example shop and the guide's Compose file.
func writeShop(b *testing.B) string {
	b.Helper()
	dir, docs := b.TempDir(), filepath.Join(checkout.Dir(), "docs")
	if err := os.CopyFS(dir, os.DirFS(filepath.Join(docs, "recipes/shop"))); err != nil {
		b.Fatal(err)
	}
	guide, err := os.ReadFile(filepath.Join(docs, "guides/production.md"))
	block := composeBlock.FindStringSubmatch(string(guide))
	if block == nil || !strings.Contains(block[1], shopRoute) {
		b.Fatalf("the guide has no Compose file with the route %q (error: %v)", shopRoute, err)
	}
	writeFiles(b, dir, map[string]string{
		"compose.yaml":    strings.Replace(block[1], shopRoute, shopRoute+`, tls: "off"`, 1),
		"db_password.txt": rand.Text(),
		".dockerignore":   "db_password.txt\n",
	})
	return dir
}

// editShop gives the shop's page a new heading, and returns it.
func editShop(b *testing.B, shell dockercli.Client) string {
	b.Helper()
	heading := "Orders " + rand.Text() + ":"
	shell.Run(b, "sed", "-i", "s/Orders[^:]*: %s/"+heading+" %s/", "index.cgi")
	return heading
}

func checkShop(b *testing.B, dial fleet.Dialer, heading string) {
	b.Helper()
	client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}, Timeout: 10 * time.Second}
	response, err := client.Get(shopURL)
	if err != nil {
		b.Fatal(err)
	}
	defer response.Body.Close()
	if page, err := io.ReadAll(response.Body); !strings.HasPrefix(string(page), heading) {
		b.Fatalf("the shop serves %q, want %q (error: %v)", page, heading, err)
	}
}
