package docker

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/muster/muster/integration/dockercli"
	"github.com/muster/muster/integration/internal/dockerrack"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// nodeFunctions are shell functions for the scripts below. Each subtest ends with nothing_left.
const nodeFunctions = `
	get() { nsenter --net=$NETNS curl -sf "http://$1"; }
	nothing_left() {
		prints '' muster ps -aq
		prints '' muster volume ls -q
		prints bridge,host,none muster network ls --format '{{.Name}}'
	}
`

// cliScript uses the name $NAME for its objects. The build's output must match the pattern $PROGRESS.
const cliScript = `
	docker build -t $NAME --build-arg TEXT=$NAME app >progress 2>&1 || { cat progress; exit 1; }
	matches "$PROGRESS" "$(cat progress)" 'docker build'
	prints "*$NAME:latest*" docker image ls --format '{{.Repository}}:{{.Tag}}'
	docker network create $NAME
	docker run -d --name $NAME --network $NAME -P -v /scratch $NAME
	eventually prints listening docker logs $NAME
	prints $NAME get localhost:$(docker port $NAME 80 | sed -n '1s/.*://p')
	prints "$NAME Up * 0.0.0.0:*->80/tcp*" docker ps --format '{{.Names}} {{.Status}} {{.Ports}}'
	echo $NAME | prints $NAME docker run --rm -i --network $NAME busybox sh -c 'wget -qO- $(cat)'
	prints '/dev/pts/*' docker run --rm -t busybox tty
	prints 127 sh -c 'docker run --rm busybox nothing; echo $?'
	docker cp site $NAME:/scratch
	prints 'from the host' docker exec $NAME cat /scratch/site/index.html
	docker stop $NAME
	prints 143 docker wait $NAME
	docker rm -v $NAME
	docker network rm $NAME
	prints "*Untagged: $NAME:latest*" docker rmi $NAME
	nothing_left`

const composeUpScript = `
	$COMPOSE up -d
	prints 'db running healthy,web running ' $COMPOSE ps --format '{{.Service}} {{.State}} {{.Health}}'
	eventually prints 'db is ready' $COMPOSE logs --no-log-prefix web
	web=$($COMPOSE port web 80)
	prints composed get $web
	prints 'from the host' get $web/site/
	prints welcome,$NAME $COMPOSE exec -T web sh -c 'cat /usr/lib/motd /run/secrets/token | paste -sd,'
	before=$($COMPOSE ps -q)
	$COMPOSE up -d
	matches "$before" "$($COMPOSE ps -q)" 'a second up'
	prints composed $COMPOSE exec -T db wget -qO- web
	prints 3,ready sh -c "$COMPOSE run --rm -T web sh -c 'cat /data/state; exit 3'; echo \$?"`

const composeWatchScript = `
	$COMPOSE watch --no-up >watch.log 2>&1 &
	trap "kill $!; cat watch.log" EXIT
	eventually grep -q 'Watch enabled' watch.log
	echo second >app/src/version
	eventually prints second get $($COMPOSE port web 80)/src/version
	echo 'RUN echo rebuilt >index.html' >>app/Dockerfile
	eventually prints rebuilt $COMPOSE exec -T db wget -qO- web
	eventually grep -q 'service(s) .* successfully built' watch.log`

const composeDownScript = `
	$COMPOSE down -v --rmi local
	prints '' muster image ls -q $NAME-web
	nothing_left`

// TestStandaloneClients runs other projects' clients, at the versions that tools/setup-clients and
// testdata/testcontainers pin, against one node without a cluster.
func TestStandaloneClients(t *testing.T) {
	t.Parallel()
	bin := needs.Runtime(t, "muster-builder", "muster-compose", "muster-container")
	rack := nodes.Build(t, nodes.Config{Nodes: 1})
	rack.Start()
	fleet.Of(rack, t).Load(pack.Busybox("busybox:latest"))
	n := clientsNode{rack.Nodes[0], bin}

	for _, cli := range []string{"docker28", "docker29"} {
		t.Run(cli+" without Buildx", func(t *testing.T) {
			c := n.project(t, cli+"-classic", needs.Cached(t, cli+"/bin"))
			// Install a broken plugin to hide the host's Buildx. The CLI then treats Buildx as missing.
			dockerrack.InstallPlugin(t, c, "docker-buildx", "/bin/false")
			dockerrack.RunScript(t, c.With("PROGRESS=*Step 1/*Successfully tagged*"), nodeFunctions+cliScript)
		})
		t.Run(cli+" with Buildx", func(t *testing.T) {
			c := n.project(t, cli+"-buildx", needs.Cached(t, cli+"/bin"))
			dockerrack.InstallPlugin(t, c, "docker-buildx", needs.Cached(t, "docker-plugins/bin/docker-buildx"))
			dockerrack.RunScript(t, c.With("PROGRESS=*load build definition*exporting to image*"), nodeFunctions+cliScript)
		})
	}
	t.Run("docker compose", func(t *testing.T) {
		// Use the classic builder, because Compose rejects conda-forge's Buildx, which reports no version.
		// The subtest "muster compose" covers builds with Bake.
		c := n.project(t, "theirs", needs.Cached(t, "docker29/bin")).With("COMPOSE=docker compose", "DOCKER_BUILDKIT=0")
		dockerrack.InstallPlugin(t, c, "docker-compose", needs.Cached(t, "docker-plugins/bin/docker-compose"))
		dockerrack.RunScript(t, c, nodeFunctions+composeUpScript+composeDownScript)
	})
	t.Run("muster compose", func(t *testing.T) {
		c := n.project(t, "ours").With("COMPOSE=muster compose")
		for _, script := range []string{composeUpScript, composeWatchScript, composeDownScript} {
			dockerrack.RunScript(t, c, nodeFunctions+script)
		}
	})
	t.Run("testcontainers-go", func(t *testing.T) {
		suite := filepath.Join(needs.Runtime(t, "tools/testcontainers"), "tools/testcontainers")
		// Disable Ryuk, which removes the containers of a crashed test, because its image is only on Docker Hub.
		c := n.project(t, "testcontainers").With("SUITE="+suite, "TESTCONTAINERS_RYUK_DISABLED=true")
		dockerrack.RunScript(t, c, nodeFunctions+"nsenter --net=$NETNS $SUITE -test.v -test.timeout 3m\nnothing_left")
	})
}

// clientsNode is the node that all clients share. bin is the directory of muster.
type clientsNode struct {
	*nodes.Node
	bin string
}

// project returns a client in a copy of testdata/clients, with the given directories first in its PATH.
func (n clientsNode) project(t *testing.T, name string, path ...string) dockercli.Client {
	t.Helper()
	c := dockercli.WithPath(t, dockerrack.Socket(n.Node), append(path, n.bin)...).With(
		"MUSTER_HOST=unix://"+n.Socket(), "NETNS="+n.Path(), "TESTDATA="+dockerrack.Testdata(""), "NAME="+name, "COMPOSE_PROJECT_NAME="+name)
	if err := os.CopyFS(c.Dir, os.DirFS("testdata/clients")); err != nil {
		t.Fatal(err)
	}
	return c
}
