package docker

import (
	"context"
	"net/http"
	"testing"

	"github.com/coder/websocket"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/muster/muster/integration/internal/dockerrack"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestEngineAPIContainers uses standalone containers through Docker's clients, on a node without a cluster.
//
// Engine API: POST /containers/create, DELETE /containers/{id}, POST /containers/prune
// Engine API: POST /containers/{id}/rename, POST /containers/{id}/update, GET /containers/{id}/attach/ws
func TestEngineAPIContainers(t *testing.T) {
	t.Parallel()
	rack := nodes.Build(t, nodes.Config{Nodes: 1})
	rack.Start()
	n := rack.Nodes[0]
	fleet.Of(rack, t).Load(pack.Busybox("box:1"))
	docker := dockerrack.Client(t, n).With("TESTDATA="+dockerrack.Testdata(""), "ADDR="+n.Addr.String())

	for _, step := range [][2]string{
		{"run", `
			prints hello sh -c 'echo hello | docker run --rm -i box:1 cat'
			prints 3 sh -c 'docker run --rm box:1 sh -c "exit 3"; echo $?'
			prints 'tmpfs /run tmpfs rw,nosuid,nodev,relatime*uid=7*' docker run --rm --tmpfs /run:exec,uid=7 box:1 grep /run /proc/mounts
			docker run -d --name job box:1 sh -c 'sleep 0.5; exit 3'
			docker logs -f job
			prints 'exited 3' docker inspect -f '{{.State.Status}} {{.State.ExitCode}}' job
			docker rm job
			fails 'range of CPUs' docker create --cpus 9999 box:1
			fails 'No such image: nothing:latest' docker create --pull never nothing`},
		{"inspect", `
			docker run -d --name first --stop-signal KILL -l tier=front -m 32m -p 127.0.0.1:8080:80 -v data:/data:ro -e A=b box:1 sleep 600
			fails 'already in use' docker create --name first box:1
			prints 'A=b 8080 */data* ro 172.*' docker inspect first -f \
				'{{index .Config.Env 0}} {{(index .NetworkSettings.Ports "80/tcp" 0).HostPort}} {{range .Mounts}}{{.Source}} {{.Mode}}{{end}} {{.NetworkSettings.Networks.bridge.IPAddress}}'
			prints 'first Up * 127.0.0.1:8080->80/tcp' docker ps -f label=tier -f network=bridge -f volume=data -f is-task=false --format '{{.Names}} {{.Status}} {{.Ports}}'`},
		{"details", `
			docker exec first cat /etc/hosts | cmp - $(docker inspect -f '{{.HostsPath}}' first)
			api() { curl -sSN --unix-socket "${DOCKER_HOST#unix://}" -H 'Content-Type: application/json' "$@"; }
			docker exec -d first sleep 601
			api http://docker/exec/$(docker inspect -f '{{index .ExecIDs 0}}' first)/json | grep '"Pid":[1-9]'
			docker commit -c 'ENTRYPOINT ["false"]' -c 'CMD ["echo", "inherited"]' $(docker create --name base box:1) entry:1
			api -d '{"Image":"entry:1","Entrypoint":[]}' 'http://docker/containers/create?name=cleared'
			api http://docker/containers/cleared/stats >samples &
			eventually test -s samples
			prints inherited docker start -a cleared
			eventually sh -c 'test $(wc -l <samples) -ge 2'
			docker rm base cleared
			wait $!`},
		{"change", `
			docker run -d --name linked --link first:db --stop-signal KILL box:1 sleep 600
			prints '?/first:/linked/db?' docker inspect -f '{{.HostConfig.Links}}' linked
			docker rm --link linked/db
			prints '' docker exec linked sed -n '/\sdb\s/p' /etc/hosts
			docker rm -f linked
			docker rename first second
			docker update --memory 48m --restart on-failure:2 second
			prints '50331648 2' docker inspect -f '{{.HostConfig.Memory}} {{.HostConfig.RestartPolicy.MaximumRetryCount}}' second
			fails 'stop the container' docker rm second
			docker exec -i second sh -c 'touch /begun; cat; touch /ended' </dev/zero >/dev/null &
			eventually docker exec second test -e /begun
			kill -9 $!
			eventually docker exec second test -e /ended
			docker stop second
			prints second docker ps -a -f network=$(docker network inspect -f '{{.Id}}' bridge) --format '{{.Names}}'
			prints '' docker ps -q
			prints 'Total reclaimed space: 0B' docker container prune -f --filter label=other
			docker container prune -f --filter label=tier
			prints '' docker ps -aq`},
		{"events", `
			docker events --since 1 --format '{{.Type}} {{.Action}} {{.Actor.Attributes.name}}' -f event=create -f event=destroy >events &
			trap "kill $!" EXIT
			eventually grep -qx 'container destroy second' events
			docker swarm init --advertise-addr $ADDR
			docker secret create key events
			eventually grep -qx 'secret create key' events
			docker swarm leave --force
			docker rm $(docker create --name third box:1)
			eventually grep -qx 'container destroy third' events
			prints 1 grep -c 'create first' events
			prints create,destroy muster events --no-follow -f container=third --format '{{.Action}}'`},
	} {
		t.Run(step[0], func(t *testing.T) { dockerrack.RunScript(t, docker, step[1]) })
	}
	t.Run("websocket", func(t *testing.T) { attachByWebSocket(t, dockerrack.Socket(n)) })
}

// attachByWebSocket attaches before the container starts, so that the first output is not lost.
func attachByWebSocket(t *testing.T, socket string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), fleet.Converge)
	defer cancel()
	api := mobyClient(t, socket)
	config := &container.Config{Image: "box:1", Cmd: []string{"head", "-n1"}, OpenStdin: true}
	created := story.Try(api.ContainerCreate(ctx, client.ContainerCreateOptions{Config: config})).Must(t)
	url := "ws://docker/containers/" + created.ID + "/attach/ws?stream=1&stdin=1&stdout=1"
	conn, _, err := websocket.Dial(ctx, url, &websocket.DialOptions{HTTPClient: &http.Client{Transport: dockerrack.SocketTransport(socket)}}) //nolint:bodyclose // conn owns the body
	if err != nil {
		t.Fatal(err)
	}
	defer conn.CloseNow() //nolint:errcheck // the server may have closed it
	story.Try(api.ContainerStart(ctx, created.ID, client.ContainerStartOptions{})).Must(t)
	if err := conn.Write(ctx, websocket.MessageText, []byte("echo\n")); err != nil {
		t.Fatal(err)
	}
	if _, got, err := conn.Read(ctx); err != nil || string(got) != "echo\n" {
		t.Errorf("read %q, %v, want the input", got, err)
	}
}
