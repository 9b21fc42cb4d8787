package docker

import (
	"testing"

	"github.com/muster/muster/integration/internal/dockerrack"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestBridgeNextToCluster: containers in a bridge network keep their names and ports through swarm init, a daemon crash
// and swarm leave. The containers can reach the routing mesh, and tasks can reach the containers' ports.
func TestBridgeNextToCluster(t *testing.T) {
	t.Parallel()
	rack := nodes.Build(t, nodes.Config{Nodes: 1, Clients: 1})
	node := rack.Nodes[0]
	client := dockerrack.Client(t, node).With("TESTDATA="+dockerrack.Testdata(""), "ADDR="+node.Addr.String())
	rack.Start()
	c := fleet.Of(rack, t)
	c.Load(pack.Busybox("busybox:latest"))
	step := func(name, script string) {
		t.Helper()
		t.Run(name, func(t *testing.T) {
			dockerrack.RunScript(t, client, script+`
				prints web docker exec app wget -qO- http://web/`)
			if _, err := node.Get("http://127.0.0.1:8080/"); err != nil {
				t.Error(err)
			}
			if _, err := c.Clients[0].Get("http://" + node.Addr.String() + ":8080/"); err != nil {
				t.Error(err)
			}
		})
	}
	step("no cluster", `
		docker network create my.net
		docker run -d --name web --network my.net -p 8080:80 busybox sh -c 'echo web >/tmp/index.html; exec httpd -f -h /tmp'
		docker run -di --name app --network my.net busybox cat
		fails 'port is already allocated' docker run --rm -p 8080:80 busybox true
		eventually docker exec app wget -qO- http://web/
		muster node doctor`)
	step("init", `
		muster swarm init
		muster service create -q --name svc -p 8111:80 --stop-grace-period 0s busybox sh -c 'echo svc >/tmp/index.html; exec httpd -f -h /tmp'
		eventually docker exec app wget -qO- http://$ADDR:8111/
		prints web muster exec svc.1 wget -qO- http://host.docker.internal:8080/
		fails 'by the cluster' docker run --rm -p 8111:80 busybox true
		muster node doctor`)
	node.KillDaemon()
	node.Start()
	step("daemon crash", `
		fails 'port is already allocated' docker run --rm -p 8080:80 busybox true
		prints web docker run --rm --network my.net busybox wget -qO- http://web/
		prints svc muster exec svc.1 wget -qO- http://host.docker.internal:8111/`)
	step("leave", `
		muster swarm leave --force
		prints web docker run --rm --network my.net -p 8111:80 busybox wget -qO- http://web/`)
	dockerrack.RunScript(t, client, `docker rm -f web app; docker network rm my.net`)
}
