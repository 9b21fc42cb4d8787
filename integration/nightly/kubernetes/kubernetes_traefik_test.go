package kubernetes

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/kubeuser"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/kubectl"
	"github.com/muster/muster/integration/pack"
)

// TestTraefikServesIngresses hands ports 80 and 443 from muster's proxy to the real Traefik, and back.
func TestTraefikServesIngresses(t *testing.T) {
	t.Parallel()
	template, err := os.ReadFile("testdata/traefik.yaml")
	if err != nil {
		t.Fatal(err)
	}
	// The binary is mounted, because packing it into an image would take longer than the test.
	traefik := strings.Replace(string(template), "PROGRAM", needs.Cached(t, "traefik/bin/traefik"), 1)
	c := fleet.Start(t, 1, 1, kubectl.Flag)
	c.Load(pack.Nginx("nginx:1"), c.Nodes[0])
	k := &kubeuser.User{Client: kubectl.New(t, c.Nodes[0]), T: t, Fleet: c}
	k.Must("run", "site", "--image=nginx:1", "--port=80", "--expose")

	t.Log("muster serves the class traefik while it has no IngressClass")
	k.Must("create", "ingress", "early", "--class=traefik", "--rule=early.test/*=site:80")
	awaitHost(k, "http", "early.test")

	t.Log("Traefik takes over that Ingress, and gets a new one through its default class")
	k.Apply(traefik)
	k.Must("create", "ingress", "late", "--rule=late.test/*=site:80", "--annotation=traefik.ingress.kubernetes.io/router.observability.metrics=false")
	for _, name := range []string{"early", "late"} {
		awaitHost(k, "https", name+".test")
		awaitHost(k, "http", name+".test")
		k.Await("^"+regexp.QuoteMeta(c.Nodes[0].Addr.String())+"$", "get", "ingress", name, "-o", "jsonpath={.status.loadBalancer.ingress[0].ip}")
	}
	if routes := c.Nodes[0].MustMuster("route", "ls"); strings.Contains(routes, ".test") {
		t.Errorf("muster still has routes:\n%s", routes)
	}

	t.Log("muster's routes work again without Traefik")
	k.Pipe(traefik, "delete", "-f", "-", kubeuser.Timeout)
	k.Must("create", "ingress", "own", "--rule=own.test/*=site:80")
	awaitHost(k, "http", "own.test")
}

// awaitHost waits until the first node responds with status 200 for a host.
func awaitHost(k *kubeuser.User, scheme, host string) {
	k.T.Helper()
	client := &http.Client{Timeout: fleet.Converge / 10, Transport: &http.Transport{
		DialContext: k.Fleet.Clients[0].Dial, DisableKeepAlives: true,
		TLSClientConfig: &tls.Config{ServerName: host, InsecureSkipVerify: true}, // Traefik generates its certificate
	}}
	nodes.Eventually(k.T, scheme+"://"+host, fleet.Converge, func() error {
		req, err := http.NewRequestWithContext(k.T.Context(), http.MethodGet, scheme+"://"+k.Fleet.Nodes[0].Addr.String()+"/version", nil)
		if err != nil {
			return err
		}
		req.Host = host
		resp, err := client.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("got %s", resp.Status)
		}
		return nil
	})
}
