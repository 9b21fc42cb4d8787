package docker

import (
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/dockerrack"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestContainersInOverlay: standalone containers on a manager and a worker share an overlay with a service. The
// containers stay connected through a daemon crash and while there is no leader. They also survive "swarm leave".
func TestContainersInOverlay(t *testing.T) {
	t.Parallel()
	rack := nodes.Build(t, nodes.Config{Nodes: 2, Clients: 1})
	manager, worker := rack.Nodes[0], rack.Nodes[1]
	client := dockerrack.Client(t, manager).With("TESTDATA="+dockerrack.Testdata(""), "WORKER=unix://"+dockerrack.Socket(worker), "ADDR="+worker.Addr.String())
	c := fleet.Make(rack, t, 1)
	c.Load(pack.Busybox("busybox:latest"), manager, worker)
	step := func(name, script string) {
		t.Helper()
		t.Run(name, func(t *testing.T) {
			dockerrack.RunScript(t, client, `
				w() { docker -H $WORKER "$@"; }
				serve='hostname >/tmp/index.html; exec httpd -f -h /tmp'
				get='timeout 3 wget -qO-'`+script)
			if _, err := c.Clients[0].Get("http://" + worker.Addr.String() + ":8080/"); err != nil {
				t.Error(err)
			}
		})
	}
	step("run", `
		docker network create -d overlay --attachable --subnet 10.93.0.0/24 ov
		docker network create -d overlay closed
		muster service create -q --name svc --hostname svc --network ov --constraint node.role==manager --stop-grace-period 0s busybox sh -c "$serve"
		fails 'not manually attachable*--attachable*--driver bridge --scope local' w run --network closed busybox true
		w run -d --name web -h one --network ov --network-alias www --ip 10.93.0.9 -p 8080:80 busybox sh -c "$serve"
		eventually prints one muster exec svc.1 $get http://www/
		prints svc w exec web $get http://svc/
		prints svc w exec web $get http://tasks.svc/
		fails 'in use by a container' docker run --rm --network ov --ip 10.93.0.9 busybox true
		prints 'web 10.93.0.9/24' w network inspect ov -f '{{range .Containers}}{{.Name}} {{.IPv4Address}}{{end}}'`)
	step("connect", `
		docker run -d --name app -h two busybox sh -c "$serve"
		docker network connect ov app
		eventually prints one docker exec app $get http://web.ov/
		prints two w exec web $get http://app/
		prints '*default via 172.* dev eth0*' docker exec app ip route
		docker network disconnect ov app
		fails '' docker exec app $get http://10.93.0.9/
		docker network connect ov app`)
	step("internal and local", `
		docker network create -d overlay --attachable --internal inner
		fails 'unreachable' docker run --rm --network inner busybox $get http://$ADDR:8080/
		prints one docker run --rm --network ov busybox $get http://$ADDR:8080/
		docker network connect inner app
		fails 'has active endpoints' docker network rm inner
		docker network disconnect inner app
		docker network rm inner
		docker network create near
		muster service create -q --name db --hostname db --network near --constraint node.role==manager --stop-grace-period 0s busybox sh -c "$serve"
		docker network connect near app
		eventually prints db docker exec app $get http://db/
		prints two muster exec db.1 $get http://app/`)
	worker.MustMuster("run", "-d", "--name", "svc", "busybox", "sleep", "1000")
	worker.MustMuster("exec", "svc", "true") // without read access, the worker finds no service with this name
	manager.MustMuster("node", "update", "--label-add", "muster.access=read", worker.Name)
	worker.MustMuster("exec", "web", "true")
	if r := worker.Muster("kill", "svc"); !strings.Contains(r.Stderr, "only its own tasks") {
		t.Errorf("the service svc did not take precedence over the container: %+v", r)
	}
	worker.MustMuster("rm", "-f", "svc")
	manager.KillDaemon()
	worker.KillDaemon()
	worker.Start()
	step("no leader", `
		eventually w exec web true
		prints svc w exec web $get http://svc/
		prints two w exec web $get http://app/`)
	manager.Start()
	step("leave", `
		eventually prints one docker exec app $get http://web/
		docker swarm leave --force
		prints bridge docker inspect app -f '{{range $name, $_ := .NetworkSettings.Networks}}{{$name}}{{end}}'
		prints one docker exec app $get http://$ADDR:8080/`)
	dockerrack.RunScript(t, client, `docker rm -f app; docker -H $WORKER rm -f web`)
}
