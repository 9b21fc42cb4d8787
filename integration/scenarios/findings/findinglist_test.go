package findings

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/internal/finding"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/executortest"
)

func TestViewsAgreeOnServiceFindings(t *testing.T) {
	const create, update = "service create -d --name app ", "service update -d app "
	for code, tt := range map[string]struct{ stage, fix string }{
		"crash-loop":     {create + "crasher", update + "--image nginx"},
		"no-node-fits":   {create + "--mode global --constraint node.labels.a==b nginx", "node update --label-add a=b m1"},
		"exited":         {create + "--mode replicated-job --restart-condition none crasher", update + "--image finisher"},
		"rollout-paused": {"service create -q --name app nginx;" + update + "--image crasher", "service rollback -d app"},
		"rolled-back":    {"service create -q --name app --update-failure-action rollback nginx;" + update + "--image crasher", update + "--force"},
	} {
		t.Run(code, func(t *testing.T) {
			cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
				o, m1 := scenario.Operator{Cluster: c}, c.Nodes["m1"]
				c.Script("crasher", executortest.Behaviour{ExitAfter: 2 * time.Second, Exit: executor.Exit{Code: 1}})
				c.Script("finisher", executortest.Behaviour{ExitAfter: time.Second})
				scenario.RunOnM1(ctx, c, strings.Split(tt.stage, ";")...)
				o.AwaitFindings(code + ":app")
				o.KeepFindings(2*time.Minute, code+":app")
				o.Run(m1, "swarm health", 0, "["+code+"]")
				o.Run(m1, "info", 0, code+" (app)")
				if got := m1.Muster(ctx, "service", "why", "app", "--format", "{{.Cause}}"); got.Out != code+"\n" {
					t.Errorf("service why: %+v", got)
				}
				scenario.RunOnM1(ctx, c, tt.fix)
				o.AwaitFindings("")
			})
		})
	}
}

func TestPlannedChangesAreNotFindings(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		o := scenario.Operator{Cluster: c}
		c.Script("slow", executortest.Behaviour{StopDelay: 15 * time.Second})
		scenario.RunOnM1(ctx, c, "service create -q --name web --replicas 4 --stop-grace-period 1m -p mode=host,published=81,target=80 slow")
		for _, line := range []string{"service update -d --force web", "service pause web", "service rollback -d web", "swarm leader transfer m2"} {
			scenario.RunOnM1(ctx, c, line)
			o.KeepFindings(20*time.Second, "")
		}
		for _, name := range []string{"w1", "m3"} {
			c.StopGracefully(c.Nodes[name])
			o.KeepFindings(10*time.Second, "")
			c.Restart(c.Nodes[name])
			o.KeepFindings(10*time.Second, "")
		}
	})
}

func TestDownNodeIsOneFinding(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		o, m1 := scenario.Operator{Cluster: c}, c.Nodes["m1"]
		scenario.RunOnM1(ctx, c, "service create -q --name pinned --constraint node.hostname==w1 nginx")
		c.Crash(c.Nodes["w1"])
		c.PowerOff(c.Nodes["m3"])
		time.Sleep(time.Minute)
		o.AwaitFindings("node-unreachable:m3 daemon-stopped:w1")
		o.Run(m1, "node ls", 0, "findings: node-unreachable (m3), daemon-stopped (w1);")
		o.Run(m1, "findings --format {{.Cause}}", 0, "without a running task: pinned")
		o.Run(m1, "service why pinned --format {{.Cause}}", 6, "daemon-stopped")
		started := m1.Muster(ctx, "findings", "--format", "{{.StartedAt}}").Out
		scenario.RunOnM1(ctx, c, "swarm leader transfer m2")
		o.Run(c.Nodes["m2"], "findings --format {{.StartedAt}}", 0, started)
		c.PowerOff(c.Nodes["m2"])
		o.AwaitFindings("no-quorum:cluster node-unreachable:m2 node-unreachable:m3")
	})
}

func TestBrokenDataPathIsUnhealthy(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		o, m1, w2 := scenario.Operator{Cluster: c}, c.Nodes["m1"], c.Nodes["w2"]
		silent := &finding.Error{Cause: whypb.Cause_CAUSE_TUNNEL_CLOSED, Evidence: finding.Harm, Text: "w1 is silent", PeerID: c.Nodes["w1"].ID}
		m1.Fault.Store(silent)
		w2.Fault.Store(silent)
		o.AwaitFindings("tunnel-closed:w1")
		o.Run(m1, "swarm health", 1, "[tunnel-closed]")
		o.Run(m1, "node why w1 --format {{.Cause}}", 6, "tunnel-closed")
		o.Run(w2, "findings", 0, "w1 is silent")
		o.Run(m1, "service create -d --name web -p 8080:80 nginx", 0, "(tunnel-closed)")
		o.Run(m1, "service update -d --force web", 0, "(tunnel-closed)")
		o.RunWithInput("m1", "services: {web: {image: nginx}}", "stack deploy -d -c - shop", 0, "tunnel-closed")
		if got := m1.Muster(ctx, "service", "create", "-d", "nginx"); strings.Contains(got.Err, "tunnel-closed") {
			t.Errorf("a service without networks got a warning: %s", got.Err)
		}
		o.Run(m1, "swarm upgrade", 0, "")
		m1.Fault.Store(nil)
		w2.Fault.Store(nil)
		o.AwaitFindings("")
		o.Run(m1, "swarm health", 0, "")
	})
}

func TestRouteCertificatesAffectHealth(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		o, m1 := scenario.Operator{Cluster: c}, c.Nodes["m1"]
		pair := func(lifetime time.Duration) string {
			public, private, _ := ed25519.GenerateKey(nil)
			template := &x509.Certificate{DNSNames: []string{"a.org"}, NotAfter: time.Now().Add(lifetime)}
			der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
			key, keyErr := x509.MarshalPKCS8PrivateKey(private)
			if err := errors.Join(err, keyErr); err != nil {
				c.T().Fatal(err)
			}
			return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})) + string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
		}
		o.RunWithInput("m1", pair(time.Minute), "secret create pair -", 0, "")
		scenario.RunOnM1(ctx, c, "service create -q --name a --route host=a.org,port=80,tls=pair nginx")
		o.Run(m1, "swarm health", 0, "[route-certificate-expiring]")
		o.Run(m1, "findings --exit-code", 6, "route-certificate-expiring")
		time.Sleep(time.Minute)
		o.Run(m1, "swarm health", 1, "error: a.org: the certificate expired")
		o.RunWithInput("m1", pair(1000*time.Hour), "secret update pair -", 0, "")
		o.AwaitFindings("")
		scenario.RunOnM1(ctx, c, "swarm update --acme-directory https://ca.test", "service create -q --name b --route host=b.org,port=80 nginx") // the fake network has no CA
		time.Sleep(time.Minute)
		o.Run(m1, "swarm health", 1, "[route-order-failed]")
		o.RunWithInput("m1", "token", "secret create dns -", 0, "")
		scenario.RunOnM1(ctx, c, "swarm update --acme-dns cloudflare --acme-dns-secret dns --acme-dns-zone b.org")
		time.Sleep(time.Minute)
		o.Run(m1, "service why b", 6, "What to do:\n  For a DNS challenge, check the key")
		o.Run(m1, "findings", 0, "For a DNS challenge, check the key")
	})
}

func TestEncryptionEndsTheOverlayFinding(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		o, w1 := scenario.Operator{Cluster: c}, c.Nodes["w1"]
		c.StopGracefully(w1)
		w1.DataAddr = "203.0.113.7"
		c.Restart(w1)
		o.AwaitFindings("overlay-unencrypted:cluster")
		o.RunWithInput("m1", "y", "network rm ingress", 0, "")
		scenario.RunOnM1(ctx, c, "network create --ingress --opt encrypted ingress")
		o.AwaitFindings("")
	})
}
