package docker

import (
	"bufio"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/system"
	"google.golang.org/grpc/test/bufconn"

	"github.com/muster/muster/client"
	dockerapi "github.com/muster/muster/gateway/docker"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/credential"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/jointoken"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/proto/userkey"
)

func grantRead(ctx context.Context, c *cluster.Cluster, n *cluster.Node) {
	if out := c.Leader().Muster(ctx, "node", "update", "--label-add", "muster.access=read", n.Name); out.Status != 0 {
		c.T().Fatal(out.Err)
	}
}

// Each manager fails in turn, including the leader and the manager that the worker uses.
func TestEngineAPISurvivesManagerFailures(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		t, w1 := c.T(), c.Nodes["w1"]
		grantRead(ctx, c, w1)
		nextEvent := scenario.DockerGet(ctx, t, w1, `/events?filters={"type":["container"],"event":["start"]}`)
		for _, m := range c.Managers() {
			c.Crash(m)
			var nodes []swarm.Node
			if scenario.DockerGet(ctx, t, w1, "/nodes")(&nodes); len(nodes) != 4 {
				t.Errorf("without %s: %d nodes", m.Name, len(nodes))
			}
			c.Restart(m)
			name := "after-" + m.Name
			if out := m.Muster(ctx, "service", "create", "-d", "--name", name, "--constraint", "node.role==worker", "app:1"); out.Status != 0 {
				t.Fatal(out.Err)
			}
			var e events.Message
			if nextEvent(&e); e.Actor.Attributes["com.docker.swarm.service.name"] != name {
				t.Errorf("want a start event for %s, got %+v", name, e)
			}
		}

		last := c.Others(c.Leader())[0]
		for _, m := range c.Others(last) {
			c.Crash(m)
		}
		var info system.Info
		requestedAt := time.Now()
		scenario.DockerGet(ctx, t, last, "/info")(&info)
		if time.Since(requestedAt) > 6*time.Second || info.Swarm.Error == "" || !info.Swarm.ControlAvailable {
			t.Errorf("/info without a quorum returned after %s: %+v; want an error and ControlAvailable within 6s", time.Since(requestedAt), info.Swarm)
		}
	})
}

// Until an upgrade is finalized, the state cannot store a spec's DockerForm. A request must not fail for that reason.
func TestEngineAPIInFormatTwo(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		t, m1 := c.T(), c.Nodes["m1"]
		c.StopGracefully(m1)
		cluster.FoundedWithFormat(m1, format.Second)
		c.Restart(m1)
		c.Leader()
		post := func(want int, path, body string) {
			t.Helper()
			if object, ok := strings.CutSuffix(path, "/update"); ok {
				var meta swarm.Meta
				scenario.DockerGet(ctx, t, m1, object)(&meta)
				path += "?version=" + meta.Version.String()
			}
			r, err := scenario.EngineClient(ctx, m1).Post("http://docker"+path, "application/json", strings.NewReader(body))
			if err != nil {
				t.Fatal(err)
			}
			defer r.Body.Close()
			if text, _ := io.ReadAll(r.Body); r.StatusCode != want {
				t.Errorf("POST %s: %s, want %d: %s", path, r.Status, want, text)
			}
		}
		const service = `{"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"app:1","Hosts":["::1 a b"]}}}`
		post(http.StatusCreated, "/services/create", service)
		post(http.StatusOK, "/services/web/update", service)
		post(http.StatusCreated, "/networks/create", `{"Name":"a","Driver":"overlay","IPAM":{"Options":{"a":"b"}}}`)
		post(http.StatusConflict, "/networks/create", `{"Name":"a.b","Driver":"overlay"}`)
		post(http.StatusCreated, "/volumes/create", `{"Name":"v","ClusterVolumeSpec":{"Availability":"Active"}}`)
		post(http.StatusOK, "/nodes/m1/update", `{"Name":"first"}`)
		post(http.StatusOK, "/swarm/update", `{"Raft":{"ElectionTick":10,"HeartbeatTick":1,"LogEntriesForSlowFollowers":500}}`)
		post(http.StatusConflict, "/swarm/update", `{"Labels":{"a":"b"}}`)
	})
}

// Each stream must deliver new data while it is still open.
func TestLogsAndStatsAreFollowed(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		t, m1 := c.T(), c.Nodes["m1"]
		for _, name := range []string{"web", "db"} {
			c.CreateService(name, 1, func(s *clusterpb.ServiceSpec) { s.Labels = map[string]string{stack.Label: "shop"} })
			c.Eventually(name+" serves", func() bool { return len(c.Serving(name)) == 1 })
		}
		following, interrupt := context.WithCancel(ctx)
		defer interrupt()
		stackLogs := make(chan cluster.Output, 1)
		go func() { stackLogs <- m1.Muster(following, "stack", "logs", "-f", "shop") }()

		var first, second container.StatsResponse
		nextSample := scenario.DockerGet(ctx, t, m1, "/containers/"+c.Serving("web")[0].GetId()+"/stats")
		nextSample(&first)
		cluster.SetUsage(c, "web", cluster.Usage{MemoryBytes: 1 << 20})
		if nextSample(&second); !second.PreRead.Equal(first.Read) || second.Read.Sub(first.Read) < time.Second || second.MemoryStats.Usage != 1<<20 {
			t.Errorf("sample %+v was followed by an unexpected sample %+v", first, second)
		}

		lines := bufio.NewReader(scenario.DockerBody(ctx, t, m1, "/services/web/logs?stdout=1&follow=1"))
		expectLine := func(of string) {
			if line, err := lines.ReadString('\n'); !strings.HasSuffix(line, "hello from m1\n") {
				t.Fatalf("log line of %s = %q, %v; want the greeting from m1", of, line, err)
			}
		}
		expectLine("the first task")
		if out := m1.Muster(ctx, "service", "scale", "web=2", "db=2"); out.Status != 0 {
			t.Fatal(out.Err)
		}
		expectLine("a later task")

		time.Sleep(5 * time.Second) // use a fixed wait, because the output is readable only after the command exits
		interrupt()
		if out := <-stackLogs; strings.Count(out.Out, "hello from m1") != 4 {
			t.Errorf("stack logs -f: want one line from each of the four tasks, got %+v", out)
		}
	})
}

// The managers enforce the limits of a worker's read access, even for calls that bypass the worker's daemon.
func TestWorkerReadAccessIsLimited(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 2, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		t, w1 := c.T(), c.Nodes["w1"]
		login := credential.Login{Username: "me", Password: "secret"}.Header()
		c.CreateService("web", 3, func(s *clusterpb.ServiceSpec) { s.Task.Containers[0].RegistryAuth = login })
		c.Eventually("web to serve", func() bool { return len(c.Serving("web")) == 3 })
		grantRead(ctx, c, w1)
		conn, err := w1.Connect(c.Others(c.Leader())[0], scenario.Issue(t, c, w1.ID, clusterpb.NodeRole_NODE_ROLE_WORKER))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		scenario.ForEachMethod(func(name string, rule call.Rule) {
			if rule.Callers&call.Worker != 0 || !rule.Leader && !rule.Target {
				return
			}
			if err := scenario.Invoke(ctx, conn, name); errdefs.IsPermissionDenied(err) != (rule.Callers&call.Reader == 0) {
				t.Errorf("%s: %v", name, err)
			}
		})
		list, _ := client.ListServices(ctx, scenario.Services(conn))
		tasks, _ := client.ListTasks(ctx, controlpb.NewTaskServiceClient(conn), &controlpb.ListTasksRequest{})
		if len(list) != 1 || len(tasks) != 3 || strings.Contains(list[0].String()+tasks[0].String(), login) {
			t.Errorf("want the service and its tasks without registry credentials, got %v, %v", list, tasks)
		}
		// Filters with the same key are ORed, so this command also requests the manager's events.
		out := w1.Muster(ctx, "events", "--until", "0s", "--filter", "node="+w1.ID, "--filter", "node=m1", "--format", `{{.Type}} {{index .Actor.Attributes "node.name"}}`)
		if out.Out == "" || strings.ReplaceAll(out.Out, "task w1\n", "") != "" {
			t.Errorf("want only the events of the worker's own tasks, got %+v", out)
		}
		c.Leader().Muster(ctx, "node", "update", "--label-rm", "muster.access", "w1")
		if _, err := client.ListServices(ctx, scenario.Services(conn)); !errdefs.IsPermissionDenied(err) {
			t.Errorf("call on an open connection after access was revoked: %v, want permission denied", err)
		}
	})
}

func selfSigned(t *testing.T, name string) (tls.Certificate, []byte) {
	t.Helper()
	public, key, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	if err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

func tlsFiles(t *testing.T, clientCA []byte) dockerapi.TLS {
	t.Helper()
	write := func(data []byte) string {
		path := filepath.Join(t.TempDir(), "file.pem")
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	server, serverPEM := selfSigned(t, "server")
	key, err := x509.MarshalPKCS8PrivateKey(server.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	return dockerapi.TLS{
		CertFile: write(serverPEM),
		KeyFile:  write(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})),
		ClientCA: write(clientCA),
	}
}

func TestEngineAPIOverTLSIdentifiesCaller(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		t, m1 := c.T(), c.Nodes["m1"]
		port, err := cluster.NetworkOf(m1).Listen(":2376")
		if err != nil {
			t.Fatal(err)
		}
		known, knownPEM := selfSigned(t, "alice")
		untrusted, untrustedPEM := selfSigned(t, "mallory")
		server := dockerapi.Server{
			Socket: bufconn.Listen(1), Remote: port, TLS: tlsFiles(t, append(knownPEM, c.State().Cluster().GetRootCa()...)),
			Dial: func(ctx context.Context) (net.Conn, error) { return cluster.DialSocket(ctx, m1) }, Log: slog.New(slog.DiscardHandler),
		}
		rejected := make(chan string, 10)
		server.TLS.Refused = func(_ context.Context, caller call.Principal, _, _ string) { rejected <- call.Host(caller.Addr) }
		serving, stop := context.WithCancel(ctx)
		done := make(chan error)
		go func() { done <- server.Run(serving) }()
		defer func() {
			stop()
			time.Sleep(time.Second) // wait for requests in flight on closed connections
			if err := <-done; err != nil {
				t.Error(err)
			}
		}()
		as := func(shown tls.Certificate) *http.Transport {
			return &http.Transport{
				DialContext: func(context.Context, string, string) (net.Conn, error) {
					return cluster.NetworkOf(m1).Dial(ctx, port.Addr().String())
				},
				TLSClientConfig: &tls.Config{
					InsecureSkipVerify:   true,
					GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &shown, nil },
				},
			}
		}
		removeWorker := func(api *http.Transport) (status int) {
			request, _ := http.NewRequest(http.MethodDelete, "https://m1/nodes/w1?force=1", nil)
			r, err := api.RoundTrip(request)
			if err != nil {
				return 0
			}
			defer r.Body.Close()
			return r.StatusCode
		}

		for caller, shown := range map[string]tls.Certificate{"nobody": {}, "a stranger": untrusted} {
			if status := removeWorker(as(shown)); status != 0 {
				t.Errorf("%s got status %d, want the connection rejected", caller, status)
			}
		}
		if status := removeWorker(as(scenario.Issue(t, c, c.Nodes["w1"].ID, clusterpb.NodeRole_NODE_ROLE_WORKER).Certificate)); status != http.StatusForbidden {
			t.Errorf("a worker whose CA is trusted by mistake got status %d, want 403", status)
		}
		scenario.RunOnM1(ctx, c, "service create -d --name mine nginx", "service create -d --name theirs nginx")
		bob, eve := as(scenario.CertificateOf(t, scenario.AddUser(ctx, c, "bob", "deployer,name=mine"))), as(scenario.CertificateOf(t, scenario.AddUser(ctx, c, "eve", "viewer")))
		synctest.Wait()
		for _, tt := range []struct {
			api              *http.Transport
			path, has, omits string
		}{
			{eve, "/services", "theirs", "denied"},
			{bob, "/services", "mine", "theirs"},
			{eve, "/services", "theirs", "denied"}, // the list is cached
			{bob, "/swarm", "JoinTokens", "MSTR"},
			{bob, "/swarm", `"JoinTokens":{"Worker":"","Manager":""}`, "DENIED"},
			{bob, "/info", "NodeID", "WARNING"},
			{as(scenario.CertificateOf(t, userkey.NewToken())), "/_ping", "unknown to this cluster", "OK"},
		} {
			r, err := (&http.Client{Transport: tt.api}).Get("https://m1" + tt.path)
			if err != nil {
				t.Fatal(err)
			}
			body, _ := io.ReadAll(r.Body)
			r.Body.Close()
			if !strings.Contains(string(body), tt.has) || strings.Contains(string(body), tt.omits) {
				t.Errorf("%s: want %q and no %q in %s", tt.path, tt.has, tt.omits, body)
			}
		}
		// "docker swarm ca" and "docker swarm join-token --quiet" inspect the swarm once, and "docker swarm join-token" twice.
		for i, want := range []int{http.StatusOK, http.StatusForbidden} {
			inspect, _ := http.NewRequest(http.MethodGet, "https://m1/swarm", nil)
			inspect.Header.Set("User-Agent", "Docker-Client/28.0.0 (linux)")
			r, err := bob.RoundTrip(inspect)
			if err != nil {
				t.Fatal(err)
			}
			body, _ := io.ReadAll(r.Body)
			r.Body.Close()
			synctest.Wait() // the connection becomes idle
			if r.StatusCode == http.StatusOK {
				checkWithheldTokens(t, body)
			}
			if r.StatusCode != want {
				t.Errorf("request %d of Docker's CLI got status %d without the join tokens, want %d", i+1, r.StatusCode, want)
			}
		}
		if status := removeWorker(bob); status != http.StatusForbidden {
			t.Errorf("a deployer got status %d, want 403", status)
		}
		alice := as(known)
		if status := removeWorker(alice); status != http.StatusOK {
			t.Fatalf("status %d", status)
		}
		if err := os.WriteFile(server.TLS.ClientCA, untrustedPEM, 0o600); err != nil {
			t.Fatal(err)
		}
		synctest.Wait() // wait until the connection is idle
		if status := removeWorker(alice); status != http.StatusForbidden {
			t.Errorf("request on an open connection after its CA was untrusted: status %d, want 403", status)
		}
		if out := m1.Muster(ctx, "events", "--until", "0s", "--filter", "event=remove"); !strings.Contains(out.Out, "by=cert:alice@m1") {
			t.Errorf("events: %+v", out)
		}
		source := call.Host(m1.ControlAddr())
		scenario.ExpectAudit(ctx, c, m1, "-f method=RemoveNode -f source="+source, "denied RemoveNode bob", "ok RemoveNode cert:alice w1")
		// Three certificates were rejected: the unknown client's, the worker's, and finally alice's.
		if len(rejected) != 3 || <-rejected != source {
			t.Errorf("%d rejected certificates were recorded, want 3, the first from the client's address", len(rejected))
		}
	})
}

// checkWithheldTokens checks that an inspection has the root certificate, and tokens that a join rejects with the cause.
func checkWithheldTokens(t *testing.T, body []byte) {
	t.Helper()
	var inspected swarm.Swarm
	if err := json.Unmarshal(body, &inspected); err != nil || inspected.TLSInfo.TrustRoot == "" {
		t.Fatalf("no root certificate in %s: %v", body, err)
	}
	for _, token := range []string{inspected.JoinTokens.Worker, inspected.JoinTokens.Manager} {
		if _, err := jointoken.Parse(token); err == nil || !strings.Contains(err.Error(), "needs the role admin") {
			t.Errorf("a join with the token %q fails with: %v", token, err)
		}
	}
}
