package data

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/manual"
	"github.com/muster/muster/integration/internal/minio"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/database"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// drillWorkloads creates a database on the worker, a route to a secret, and a pod that counts its starts in a claim.
const drillWorkloads = `set -e
muster service create -d --name db --constraint node.labels.disk==ssd --mount source=db,target=/var/lib/postgresql/data postgres:ledger
printf swordfish | muster secret create word -
muster service create -d --name web --secret word --route host=web.test,port=80,tls=internal busybox:1.37 httpd -f -h /run/secrets
muster kube config --merge
kubectl apply --validate=false -f - <<EOF
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: queue}
spec:
  serviceName: queue
  selector: {matchLabels: {app: queue}}
  template:
    metadata: {labels: {app: queue}}
    spec:
      containers:
      - name: queue
        image: busybox:1.37
        command: [sh, -c, "printf start, >> /data/log; exec sleep inf"]
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
EOF`

// TestTotalLossDrill follows the manual. Both nodes are lost, and the bucket returns at another address with another key.
func TestTotalLossDrill(t *testing.T) {
	t.Parallel()
	needs.Programs(t, "curl")
	program, bucket, postgres := needs.Cached(t, "minio/bin/minio"), t.TempDir(), database.Postgres()
	w := story.Workflow{T: t, Dir: t.TempDir(), Bin: needs.Runtime(t, "muster-kube", "muster-container") + ":" + needs.Cached(t, "kube-clients/bin")}
	rack := nodes.Build(t, nodes.Config{Nodes: 2, Spare: 2, Flags: []string{"--kube-addr", ":6443"}})
	var steps []manual.Block
	for _, b := range story.BlocksOf(t, "reference/backups.md", "TestTotalLossDrill") {
		if b.File == "" {
			steps = append(steps, b)
		}
	}
	follow := func(b manual.Block, replacements ...string) {
		for _, e := range b.Commands {
			r := w.Run("exec 2>&1\n" + strings.NewReplacer(replacements...).Replace(e.Command))
			t.Logf("# %s\n%s", e.Command, r.Stdout)
			e.Check(t, r.Exit, r.Stdout)
		}
	}
	await := func(script, want string) (out string) {
		nodes.Eventually(t, script, 3*time.Minute, func() error {
			r := w.Run(script)
			if out = r.Stdout; r.Exit != 0 || !strings.HasPrefix(out, want) {
				return fmt.Errorf("%+v, want %q", r, want)
			}
			return nil
		})
		return out
	}
	serveBucket := func(port uint16, key string) (endpoint string, stop func()) {
		w.Must(fmt.Sprintf(`printf 'AWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s\n' > s3.env`, minio.User, key))
		return minio.Run(t, program, rack, bucket, port, key)
	}
	const (
		fetch  = `curl -fsS --cacert root.pem --resolve web.test:443:127.0.0.1 -w '%{certs}' https://web.test/word`
		starts = "kubectl exec queue-0 -- cat /data/log"
	)

	c := fleet.Make(rack, t, 1)
	w.Node = c.Nodes[0]
	endpoint, stop := serveBucket(9000, minio.Password)
	c.Load(postgres.Image, w.Node)
	c.Load(pack.Busybox("busybox:1.37"), w.Node)
	w.Node.MustMuster("node", "update", "--label-add", "disk=ssd", c.Nodes[1].Name)
	w.Must(drillWorkloads)
	db := postgres.In(t, w.Node, "db")
	db.Init()
	await(starts, "start,")
	secretAndCertificate := await("muster route ca > root.pem && "+fetch, "swordfish")
	follow(steps[0], "https://s3.example.com", endpoint)
	writer := db.Write()
	committed := writer.Committed()
	w.Must("muster volume backups create db") // newer than the cluster's backup
	writer.Stop()

	for _, n := range c.Nodes {
		n.Kill()
	}
	stop()

	manager, worker := c.Spare[0], c.Spare[1]
	manager.Start()
	worker.Start()
	w.Node = manager
	endpoint, _ = serveBucket(9001, "another-key")
	follow(steps[1], "https://s3.example.com", endpoint, "swarm restore", "swarm restore --advertise-addr "+manager.Addr.String())
	token := strings.TrimSpace(manager.MustMuster("swarm", "join-token", "-q", "worker"))
	worker.MustMuster("swarm", "join", "--token", token, "--advertise-addr", worker.Addr.String(), netip.AddrPortFrom(manager.Addr, 2377).String())
	if r := manager.Muster("run", "--rm", "-v", "db:/data", "busybox:1.37", "true"); !strings.Contains(r.Stderr, "being restored") {
		t.Errorf("a container with the missing volume: %+v", r)
	}
	follow(steps[2], "w1", worker.Name)

	postgres.In(t, manager, "db").Check(committed)
	await(fetch, secretAndCertificate)
	await("muster kube config --merge >&2 && "+starts, "start,start,")
}
