package bench

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"
	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/client"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// benchUsers has the user ann with the password "secret". The hash has the cheapest format, because Traefik and nginx
// compute it for each request. Caddy needs bcrypt, and caches the result like muster.
const benchUsers = "ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="

// The configurations of the other proxies. They keep as many idle connections as muster, and write no access log. The
// host login.test adds basic authentication, a request header and two response headers.
const (
	caddyfile = `{
	admin off
	auto_https off
	persist_config off
}
(backend) {
	reverse_proxy BACKEND {
		transport http {
			keepalive_idle_conns_per_host 256
		}
	}
}
http://shop.test:1080 {
	import backend
}
https://shop.test:1443 {
	tls PAIR PAIR
	import backend
}
http://login.test:1080 {
	basic_auth {
		ann BCRYPT
	}
	request_header X-Team shop
	header X-Frame-Options DENY
	header Referrer-Policy same-origin
	import backend
}
`
	traefikRoutes = `
http:
  routers:
    plain: {entryPoints: [plain], rule: "Host(\"shop.test\")", service: shop}
    secure: {entryPoints: [secure], rule: "Host(\"shop.test\")", service: shop, tls: {}}
    login: {entryPoints: [plain], rule: "Host(\"login.test\")", service: shop, middlewares: [users, headers]}
  middlewares:
    users: {basicAuth: {users: ["` + benchUsers + `"]}}
    headers: {headers: {customRequestHeaders: {X-Team: shop}, customResponseHeaders: {X-Frame-Options: DENY, Referrer-Policy: same-origin}}}
  services:
    shop: {loadBalancer: {servers: [{url: "http://BACKEND"}]}}
tls:
  certificates: [{certFile: PAIR, keyFile: PAIR}]
`
	nginxConfig = `
daemon off;
user root;
worker_processes auto;
events { worker_connections 4096; }
http {
  access_log off;
  keepalive_requests 1000000;
  upstream shop { server BACKEND; keepalive 256; keepalive_requests 1000000; }
  proxy_http_version 1.1;
  server {
    listen 3080;
    listen 3443 ssl;
    ssl_protocols TLSv1.3;
    ssl_certificate PAIR;
    ssl_certificate_key PAIR;
    location / { proxy_set_header Connection ""; proxy_set_header X-Forwarded-For $remote_addr; proxy_pass http://shop; }
  }
  server {
    listen 3080;
    server_name login.test;
    auth_basic login;
    auth_basic_user_file USERS;
    add_header X-Frame-Options DENY;
    add_header Referrer-Policy same-origin;
    location / {
      proxy_set_header Connection ""; proxy_set_header X-Forwarded-For $remote_addr; proxy_set_header X-Team shop; proxy_pass http://shop;
    }
  }
}
`
)

// proxyUnderTest is a proxy on the node, with its two ports.
type proxyUnderTest struct {
	name        string
	http, https int
	process     []string // nil if the proxy has several processes
}

func (p proxyUnderTest) url(kind string) string {
	return map[string]string{
		"http":  fmt.Sprintf("http://shop.test:%d/quiet", p.http),
		"https": fmt.Sprintf("https://shop.test:%d/quiet", p.https),
		"login": fmt.Sprintf("http://ann:secret@login.test:%d/quiet", p.http),
	}[kind]
}

// BenchmarkProxy compares the route proxy with Traefik, Caddy and nginx. All run on one node, with the same certificate
// and the same nginx task. 32 keep-alive clients send requests for 1 s per round, and the order of the proxies rotates.
// muster writes its access log, as by default.
func BenchmarkProxy(b *testing.B) {
	f, roots := startProxies(b)
	proxies := []proxyUnderTest{
		{"muster", 80, 443, []string{"muster", "proxy"}},
		{"caddy", 1080, 1443, []string{"caddy"}},
		{"traefik", 2080, 2443, []string{"traefik"}},
		{"nginx", 3080, 3443, nil},
	}
	kinds := []string{"http", "https", "login"}
	rates, tails := map[string][]float64{}, map[string][]time.Duration{}
	for b.Loop() {
		for round := range 15 {
			for _, kind := range kinds {
				for i := range proxies {
					p := proxies[(i+round)%len(proxies)]
					c, url := routeClient(&f.Clients[0].Namespace, f.Nodes[0], roots), p.url(kind)
					f.Eventually(url, time.Minute, func() error { return fetch(b.Context(), c, url) })
					took, key := hammer(b, c, url), kind+"-"+p.name
					rates[key], tails[key] = append(rates[key], float64(len(took))/hammerTime.Seconds()), append(tails[key], took[len(took)*99/100])
				}
			}
		}
	}
	middle := func(all []float64) float64 { return slices.Sorted(slices.Values(all))[len(all)/2] }
	for key, all := range rates {
		b.ReportMetric(middle(all), key+"-req/s")
		b.ReportMetric(median(tails[key]).Seconds()*1000, key+"-p99-ms")
	}
	// The machine's speed drifts, so compare within each round.
	for _, kind := range kinds {
		for _, peer := range proxies[1:] {
			var ratios []float64
			for round, own := range rates[kind+"-muster"] {
				ratios = append(ratios, own/rates[kind+"-"+peer.name][round])
			}
			b.ReportMetric(middle(ratios), kind+"-muster/"+peer.name)
		}
	}
	for _, p := range proxies {
		if p.process == nil {
			continue
		}
		process, err := f.Nodes[0].Process(p.process[0], p.process[1:]...)
		if err != nil {
			b.Fatal(err)
		}
		rss, err := process.RSS()
		if err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(float64(rss)/(1<<20), p.name+"-RSS-MiB")
	}
}

// startProxies starts a node with a route to nginx, and starts the other proxies in the node's network namespace.
func startProxies(b *testing.B) (*fleet.Fleet, *x509.CertPool) {
	b.Helper()
	caddy, traefik := needs.Cached(b, "caddy/bin/caddy"), needs.Cached(b, "traefik/bin/traefik")
	f, roots, dir := fleet.Start(b, 1, 1), x509.NewCertPool(), b.TempDir()
	node, pair, users := f.Nodes[0], filepath.Join(dir, "pair.pem"), filepath.Join(dir, "users")
	hash, _ := bcrypt.GenerateFromPassword([]byte("secret"), bcrypt.MinCost) // fails only for a long password
	pem, err := fleet.SelfSigned("shop.test", roots)
	if err := errors.Join(err, os.WriteFile(pair, pem, 0o600), os.WriteFile(users, []byte(benchUsers), 0o600)); err != nil {
		b.Fatal(err)
	}
	f.Load(pack.Nginx("nginx:latest"))
	node.MustMuster("secret", "create", "shop-tls", pair)
	node.MustMuster("secret", "create", "users", users)
	node.MustMuster("service", "create", "-q", "--name", "shop", "--route", "host=shop.test,port=80,tls=shop-tls,redirect=false",
		"--route", "login.test,tls=off,basic-auth=users,request-header=X-Team: shop,response-header=X-Frame-Options: DENY,response-header=Referrer-Policy: same-origin",
		"nginx:latest")
	address := node.MustMuster("inspect", "--format", "{{index (index .NetworksAttachments 0).Addresses 0}}", f.Running(node, "shop")[0].ID)
	address, _, _ = strings.Cut(strings.TrimSpace(address), "/")
	values := strings.NewReplacer("BACKEND", address+":80", "PAIR", pair, "USERS", users, "BCRYPT", string(hash))
	for name, config := range map[string]string{"Caddyfile": caddyfile, "routes.yml": traefikRoutes, "nginx.conf": nginxConfig} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(values.Replace(config)), 0o600); err != nil {
			b.Fatal(err)
		}
	}
	for _, args := range [][]string{
		{caddy, "run", "--config", filepath.Join(dir, "Caddyfile")},
		{
			traefik, "--global.checknewversion=false", "--entrypoints.plain.address=:2080", "--entrypoints.secure.address=:2443",
			"--serverstransport.maxidleconnsperhost=256", "--providers.file.filename=" + filepath.Join(dir, "routes.yml"),
		},
	} {
		peer := node.Command(context.Background(), args[0], args[1:]...)
		peer.Env = []string{"HOME=" + dir}
		if err := peer.Start(); err != nil {
			b.Fatal(err)
		}
		go func() { _ = peer.Wait() }() // returns when the rack kills the process
	}
	node.MustMuster("run", "-d", "--network", "host", "-v", dir+":"+dir, "--entrypoint", "nginx", "nginx:latest", "-c", filepath.Join(dir, "nginx.conf"))
	return f, roots
}

const (
	hammerClients = 32
	hammerTime    = time.Second
)

// routeClient returns an HTTP/1.1 client for which every host name resolves to a node.
func routeClient(from *nodes.Namespace, to *nodes.Node, roots *x509.CertPool) *http.Client {
	return &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{
		DialContext: fleet.RoundRobin(from, to), MaxIdleConnsPerHost: hammerClients, DisableCompression: true,
		TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS13},
	}}
}

func fetch(ctx context.Context, c *http.Client, url string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	response, err := c.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if _, err := io.Copy(io.Discard, response.Body); err != nil || response.StatusCode == http.StatusOK {
		return err
	}
	return fmt.Errorf("%s: %s", url, response.Status)
}

// hammer sends requests as fast as possible, and returns their sorted latencies.
func hammer(b *testing.B, c *http.Client, url string) []time.Duration {
	b.Helper()
	defer c.CloseIdleConnections()
	var clients sync.WaitGroup
	took, until := make([][]time.Duration, hammerClients), time.Now().Add(hammerTime)
	for i := range took {
		clients.Go(func() {
			for start := time.Now(); start.Before(until); start = time.Now() {
				if err := fetch(b.Context(), c, url); err != nil {
					b.Error(err)
					return
				}
				took[i] = append(took[i], time.Since(start))
			}
		})
	}
	clients.Wait()
	all := slices.Concat(took...)
	slices.Sort(all)
	return all
}

// BenchmarkRouteChange measures the time from the request that adds a route until all three nodes serve it. The cluster
// has 5,000 other routes, each with its own host and certificate.
func BenchmarkRouteChange(b *testing.B) {
	f := fleet.Start(b, 3, 1)
	f.Load(pack.Nginx("nginx:latest"))
	f.Nodes[0].MustMuster("service", "create", "-q", "--name", "shop", "--route", "host=shop.test,port=80,tls=off", "nginx:latest")
	c, err := client.Connect(b.Context(), client.Config{Host: "unix://" + f.Nodes[0].Socket()})
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	createRoutes(b, f, c)
	var clients []*http.Client
	for _, n := range f.Nodes {
		clients = append(clients, routeClient(&f.Clients[0].Namespace, n, nil))
	}
	var took []time.Duration
	for b.Loop() {
		for range 50 {
			time.Sleep(100 * time.Millisecond) // measure each change separately
			got, err := c.Services().GetService(b.Context(), &controlpb.GetServiceRequest{Service: "shop"})
			if err != nil {
				b.Fatal(err)
			}
			s, host := got.GetService(), fmt.Sprintf("shop%d.test", len(took))
			s.Spec.Routes[0].Host = host
			start := time.Now()
			if _, err := c.Services().UpdateService(b.Context(), &controlpb.UpdateServiceRequest{Service: "shop", Version: s.GetVersion(), Spec: s.GetSpec()}); err != nil {
				b.Fatal(err)
			}
			for _, through := range clients {
				for err := fetch(b.Context(), through, "http://"+host+":80/quiet"); err != nil; err = fetch(b.Context(), through, "http://"+host+":80/quiet") {
					if time.Sleep(time.Millisecond); time.Since(start) > time.Minute {
						b.Fatal(err)
					}
				}
			}
			took = append(took, time.Since(start))
		}
	}
	b.ReportMetric(median(took).Seconds()*1000, "p50-ms")
	b.ReportMetric(slices.Max(took).Seconds()*1000, "max-ms")
}

// createRoutes creates 500 services without tasks, with ten routes each, and waits for their certificates.
func createRoutes(b *testing.B, f *fleet.Fleet, c *client.Client) {
	b.Helper()
	const services, each = 500, 10
	var creating errgroup.Group
	creating.SetLimit(8)
	for i := range services {
		spec := &clusterpb.ServiceSpec{
			Name: fmt.Sprint("idle", i), Mode: &clusterpb.ServiceSpec_Replicated{Replicated: &clusterpb.ReplicatedMode{}},
			Task: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "nginx:latest"}}},
		}
		for j := range each {
			spec.Routes = append(spec.Routes, &clusterpb.Route{Host: fmt.Sprintf("h%d.idle%d.test", j, i), Port: 80, Tls: clusterpb.Route_TLS_INTERNAL})
		}
		creating.Go(func() error {
			_, err := c.Services().CreateService(b.Context(), &controlpb.CreateServiceRequest{Spec: spec})
			return err
		})
	}
	if err := creating.Wait(); err != nil {
		b.Fatal(err)
	}
	f.Eventually("all certificates", 5*time.Minute, func() error {
		if n := strings.Count(strings.ToLower(f.Nodes[0].MustMuster("route", "ls")), "valid"); n < services*each {
			return fmt.Errorf("%d so far", n)
		}
		return nil
	})
}
