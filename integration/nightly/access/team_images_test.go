package access

import (
	"testing"

	"github.com/muster/muster/integration/internal/dockerrack"
	"github.com/muster/muster/integration/internal/localregistry"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// teamCommands defines the commands of a team's pipeline. Each takes the team as its first argument.
const teamCommands = `
	as() (
		team=$1 && shift
		nsenter --net=$NETNS env -u MUSTER_HOST -u DOCKER_HOST MUSTER_CONTEXT_DIR=$PWD/$team DOCKER_CONFIG=$PWD/$team muster "$@"
	)
	build() (
		team=$1 image=$2 && shift 2
		mkdir -p src && printf 'FROM busybox\nENV BUILT=%s\n' "$team/$image" >src/Dockerfile
		as $team build -q --tag $REGISTRY/acme/$image "$@" src
	)
	deploy() {
		echo "services: {web: {image: '$REGISTRY/acme/$1/web:$2', command: sleep 1d, stop_grace_period: 0s,
			deploy: {update_config: {monitor: 0s}}, x-muster: {image_updates: {mode: notify}}}}" | tr -d '\t' |
			as $1 stack deploy --with-registry-auth -c - $1
	}
	root() { DOCKER_CONFIG=$PWD/shop muster "$@"; }
	create() { root service create -d --with-registry-auth --replicas 0 "$@"; }
`

// teamRows run in order.
var teamRows = []struct{ name, script string }{
	{"both teams may write all of the organization's names", `
		for team in shop blog; do
			muster user create --role deployer,stack=$team --role deployer,name=acme $team-ci
			muster context export prod - --user $team-ci | as $team context import prod -
			as $team context use prod
		done
		fails 'failed to push' build shop shop/web:1 --push
		fails 'another user, whose name is shown to admins' deploy shop 1
		for team in shop blog; do
			echo "$PASSWORD" | as $team login --username $LOGIN --password-stdin $REGISTRY
			build $team $team/web:1 --push
			deploy $team 1
		done
		build shop shop/web:2
		fails 'push the image' deploy shop 2
		fails 'blog-ci (' create --name shop_other --label com.docker.stack.namespace=shop $REGISTRY/acme/shop/web:2
		as shop push $REGISTRY/acme/shop/web:2
		deploy shop 2
		root service update-image shop_web`},
	{"a team cannot choose the code of other services", `
		fails 'used by a service that the user may not update' build blog shop/web:2
		build blog shop/db:1
		fails 'tagged by a deployer' as shop service create -d --name shop_db --label com.docker.stack.namespace=shop --with-registry-auth $REGISTRY/acme/shop/db:1
		build blog agent:1 --push
		build blog agent:1 --label unpushed
		fails 'has privileges' create --name agent --cap-add SYS_ADMIN $REGISTRY/acme/agent:1
		as blog push $REGISTRY/acme/agent:1
		fails 'needs an image that an admin chose' docker create --privileged $REGISTRY/acme/agent:1 true
		create --name agent --cap-add SYS_ADMIN $REGISTRY/acme/agent:1
		fails 'used by a service that the user may not update' build blog agent:1
		fails 'used by a service that the user may not update' as blog push $REGISTRY/acme/agent:1`},
	{"each team has its own path", `
		for team in shop blog; do
			muster role revoke $team-ci deployer,name=acme
			muster role grant $team-ci deployer,name=acme/$team
		done
		build shop shop/web:3
		deploy shop 3
		build blog blog/web:3 --push
		deploy blog 3
		fails 'permission denied' build blog shop/new:1
		fails 'permission denied' build shop shop-admin:1`},
}

// TestTeamsShareARegistry runs the pipeline of the CI guide for two teams of one organization.
func TestTeamsShareARegistry(t *testing.T) {
	t.Parallel()
	certs := t.TempDir()
	c := fleet.Start(t, 1, 1, "--registry-dir", certs)
	manager, registry := c.Nodes[0], c.Clients[0].Addr.String()+":5000"
	localregistry.Serve(t, c.Clients[0], registry)
	localregistry.WriteHosts(t, certs, registry, `server = "http://`+registry+`"`)
	c.Load(pack.Busybox("busybox:latest"))
	client := dockerrack.Client(t, manager).With("TESTDATA="+dockerrack.Testdata(""), "NETNS="+manager.Path(), "REGISTRY="+registry, "LOGIN="+localregistry.User, "PASSWORD="+localregistry.Password)
	for _, row := range teamRows {
		t.Run(row.name, func(t *testing.T) { dockerrack.RunScript(t, client, teamCommands+row.script) })
	}
}
