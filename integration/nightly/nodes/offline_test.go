package nodes

import (
	"testing"

	"github.com/muster/muster/integration/internal/dockerrack"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

const offlineProject = `
	cat >compose.yaml <<-EOF
	services:
	  app: {image: busybox, command: sleep 600, stop_grace_period: 0s, volumes: ["data:/data"]}
	volumes: {data: {}}
	EOF
`

const localWorkScript = `
	muster compose -p during up -d
	muster logs during-app-1
	muster compose -p during down
	for cli in muster docker; do
		$cli network create -d bridge lan
		$cli volume create cache-$cli
		$cli run --rm --network lan -v cache-$cli:/cache busybox mkdir /cache/once
		prints lan $cli network ls -f name=lan -f name=during --format '{{.Name}}'
		prints cache-$cli $cli volume ls -q -f name=cache-$cli
		$cli volume inspect cache-$cli
		$cli network prune -f
	done`

// TestLocalWorkWithoutLeader uses containers, networks and volumes on a manager without a quorum and on a worker that
// is cut off. The manager removes no volume, because a service that it has not seen may need the data.
func TestLocalWorkWithoutLeader(t *testing.T) {
	t.Parallel()
	needs.Runtime(t, "muster-compose", "muster-container")
	rack := nodes.Build(t, nodes.Config{Nodes: 3})
	manager, other, worker := rack.Nodes[0], rack.Nodes[1], rack.Nodes[2]
	fleet.Make(rack, t, 2).Load(pack.Busybox("busybox:latest"), manager, worker)
	step := func(name string, n *nodes.Node, script string) {
		t.Helper()
		t.Run(name, func(t *testing.T) {
			dockerrack.RunScript(t, dockerrack.Client(t, n).With("TESTDATA="+dockerrack.Testdata("")), "cd "+t.TempDir()+offlineProject+script)
		})
	}
	step("with a quorum", manager, `
		muster compose -p before up -d
		muster network create wide
		docker network create near
		docker create --name member --network near busybox true
		muster run --rm -v needed:/data busybox touch /data/file
		muster service create -d --name db --replicas 0 --mount src=needed,dst=/data busybox`)
	worker.Isolate()
	other.KillDaemon()
	step("manager", manager, `
		muster compose -p before restart
		docker start -a member
		docker run --rm --network near busybox true
		docker network rm near
		muster compose -p before down`+localWorkScript+`
		fails 'exists already' muster network create -d bridge wide
		fails 'no leader' docker network rm wide
		fails 'no leader' docker volume rm needed
		fails 'no leader' docker volume rm before_data
		fails 'no leader' muster volume prune --all -f
		fails 'no leader' docker volume prune --all -f
		muster run --rm -v needed:/data busybox cat /data/file`)
	step("worker", worker, localWorkScript+`
		muster compose -p during down -v
		muster volume rm cache-muster cache-docker
		prints '' docker volume ls -q`)
	manager.KillDaemon()
	manager.Start()
	step("restarted manager", manager, `
		muster compose -p after up -d
		muster compose -p after down
		fails 'no leader' muster volume rm needed`)
	worker.Heal()
	other.Start()
}
