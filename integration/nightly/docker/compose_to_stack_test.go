package docker

import (
	"testing"

	"github.com/muster/muster/integration/internal/dockerrack"
)

// TestComposeAndStacksShareVolumes hands volumes between standalone containers and tasks. Each step is independent.
func TestComposeAndStacksShareVolumes(t *testing.T) {
	t.Parallel()
	rack := dockerrack.New(t)
	rack.Start()
	dockerrack.RunScript(t, rack.Client, `
		echo "$PASSWORD" | docker login -u $LOGIN --password-stdin $REGISTRY
		docker pull $REGISTRY/app:1
		docker -H $WORKER pull $REGISTRY/app:1
		muster swarm init --advertise-addr $MANAGER_ADDR
		docker -H $WORKER swarm join --token $(muster swarm join-token -q worker) $MANAGER_ADDR:2377`)
	const prelude = `
		cd "$DIR"
		app=$REGISTRY/app:1
		echo "{services: {db: {image: '$app', volumes: ['data:/d']}}, volumes: {data: {}}}" >compose.yaml
		mentions() { pattern=$1; shift; "$@" >out 2>&1 || true; grep -q "$pattern" out || { echo "$*: want $pattern in: $(cat out)" >&2; return 1; }; }
		# The leader rate-limits a node's volume reports, so a writer may exit before the cluster has recorded its data.
		await_data() { eventually mentions "$2, used" muster volume inspect --pretty $1; }
		fill() {
			muster service create -q --name $1 --mode replicated-job --with-registry-auth --constraint node.hostname==$2 --mount src=$1,dst=/d $app touch /d/rows
			await_data $1 $2
		}`
	for _, step := range []struct{ name, script string }{
		{"one writer", `
			muster compose -f compose.yaml -p shop up -d
			docker exec shop-db-1 touch /d/rows
			await_data shop_data node1
			mentions 'container shop-db-1 writes to volume shop_data.*compose down' muster stack deploy --plan --with-registry-auth shop
			mentions 'container shop-db-1 writes' muster stack deploy -d --with-registry-auth shop
			eventually mentions 'waiting for container shop-db-1' muster service why shop_db
			muster compose -f compose.yaml -p shop down
			eventually prints rows muster exec shop_db ls /d
			echo 'services: {db: {network_mode: none}}' >offline.yaml # the stack's network is not attachable
			fails 'second writer' muster compose -f compose.yaml -f offline.yaml -p shop up -d
			docker run -d --name backup -v shop_data:/d $app sleep 1000
			muster service update -q --force --update-monitor 100ms shop_db
			muster volume update --availability drain shop_data
			eventually prints false docker inspect -f '{{.State.Running}}' backup
			fails 'is drained' docker start backup`},
		{"a container's data binds a service", `
			docker -H $WORKER run --rm -v blog:/d $app touch /d/rows
			await_data blog node2
			muster volume choose --node node2 blog
			muster service create -d --name blog --with-registry-auth --constraint node.hostname==node1 --mount src=blog,dst=/d $app
			eventually mentions 'volume blog is on node node2' muster service why blog
			muster volume move blog --to node1
			eventually prints rows muster exec blog ls /d
			mentions 'data of volume blog is on node node1' docker -H $WORKER run --rm -v blog:/d:ro $app test ! -e /d/rows`},
		{"a stray copy", `
			fill wiki node2
			mentions 'data of volume wiki is on node node2' muster run --rm -v wiki:/d $app touch /d/stray
			mentions 'stays on node node2' muster volume rm wiki
			muster run --rm -v wiki:/d $app ls /d
			muster service rm wiki
			eventually muster volume move wiki --to node1
			prints rows muster run --rm -v wiki:/d:ro $app ls /d`},
		{"compose down keeps another node's data", `
			fill mail_data node2
			muster service rm mail_data
			muster compose -f compose.yaml -p mail down -v
			prints rows docker -H $WORKER run --rm -v mail_data:/d:ro $app ls /d
			mentions 'data of volume mail_data is on node node2' muster compose -f compose.yaml -p mail up -d
			muster compose -f compose.yaml -p mail down -v
			muster compose -f compose.yaml -p mail down -v
			prints rows docker -H $WORKER run --rm -v mail_data:/d:ro $app ls /d`},
		{"configured prune filters", `
			export DOCKER_CONFIG=$DIR
			echo '{"pruneFilters":["label!=keep"]}' >config.json
			muster volume create --label keep kept
			muster network create --label keep -d overlay kept
			muster volume prune -af
			muster network prune -f
			muster system prune -f --named-volumes
			muster volume inspect kept
			muster network inspect kept
			mentions kept muster volume prune -af --filter label=keep
			echo '{"pruneFilters":["keep"]}' >config.json
			fails pruneFilters muster image prune -af`},
	} {
		t.Run(step.name, func(t *testing.T) { dockerrack.RunScript(t, rack.Client.With("DIR="+t.TempDir()), prelude+step.script) })
	}
}
