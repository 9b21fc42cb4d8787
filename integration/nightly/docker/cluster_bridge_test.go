package docker

import (
	"testing"

	"github.com/muster/muster/integration/internal/dockerrack"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestBridgeOfManager uses the bridge networks of a cluster for standalone containers and for services.
func TestBridgeOfManager(t *testing.T) {
	t.Parallel()
	rack := nodes.Build(t, nodes.Config{Nodes: 1})
	manager := rack.Nodes[0]
	fleet.Make(rack, t, 1).Load(pack.Busybox("busybox:latest"), manager)
	dockerrack.RunScript(t, dockerrack.Client(t, manager).With("TESTDATA="+dockerrack.Testdata("")), `
		serve='hostname >/index.html; exec httpd -f -h /'
		get='timeout 5 wget -qO-'
		docker network create --subnet 10.77.0.0/24 fixed
		docker run --rm --network fixed --mac-address 02:00:00:00:00:07 busybox ping -c 1 -W 2 10.77.0.1
		muster service create -q --name svc --hostname svc --network fixed --stop-grace-period 0s busybox sh -c "$serve"
		docker network prune -f
		fails svc docker network rm fixed
		eventually prints svc docker run --rm --network fixed busybox $get http://svc/

		docker network create --config-only --subnet 10.79.0.0/24 template
		docker network create --config-from template copy
		docker run --rm --network copy busybox ping -c 1 -W 2 10.79.0.1
		prints template docker network inspect -f '{{.ConfigFrom.Network}}' copy
		fails 'is config-only' docker run --rm --network template busybox true
		fails 'not a config-only' docker network create --config-from copy other
		docker network rm copy template
		docker network create --config-only --subnet 10.80.0.0/24 template
		docker network create --scope swarm --config-from template shared
		prints 'template 10.80.0.0/24' docker network inspect -f '{{.ConfigFrom.Network}} {{(index .IPAM.Config 0).Subnet}}' shared
		docker network rm shared template

		docker network create brief
		docker run --rm --network brief busybox true
		docker network rm brief
		fails 'not found' docker network inspect brief

		docker network create --subnet 10.78.0.0/24 kept
		docker run -d --name web -h web --network kept --ip 10.78.0.9 -p 8080:80 busybox sh -c "$serve"
		eventually prints web docker run --rm --network host busybox $get http://127.0.0.1:8080/
		fails 'active endpoints' docker network rm kept
		muster service create -d --name idle --replicas 0 --network kept busybox
		prints web docker run --rm --network kept --link web:www busybox $get http://www/
		docker swarm leave --force
		prints web docker run --rm --network kept busybox $get http://web/
		docker rm -f web
		docker network rm kept`)
}
