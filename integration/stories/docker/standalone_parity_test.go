package docker

import (
	"testing"

	"github.com/muster/muster/integration/internal/dockerrack"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// parityPrelude defines the functions of dockerParityRows.
const parityPrelude = `
	# api METHOD PATH [CURL OPTION...] prints the response's body and its status.
	api() { method=$1 path=$2 && shift 2; curl -s --unix-socket "$SOCKET" -X $method -w '%{http_code}' "$@" "http://d$path" | tr -d '\n'; }
	post() { api POST "$1" -H Content-Type:application/json -d "$2"; }
	classic() { printf "$2" | DOCKER_BUILDKIT=0 docker build -t $1 - 2>&1; }
	events() { docker events --since 1 --until $(($(date +%s) + 1)) --format '{{.Action}}' "$@"; }
`

// dockerParityRows are the test cases of TestDockerParity. They run in order, and expect the behavior of dockerd.
var dockerParityRows = []struct{ name, script string }{
	{"start", `docker run -d --name up --init busybox sleep 999`},
	{"unknown fields", `
		prints '*201' post /containers/up/exec '{"containerId":"up","Cmd":["true"]}'
		prints '*201' post '/commit?container=up&repo=committed' '{"comment":"c","changes":"CMD x","Cmd":"true"}'
		prints '*Warnings*Color*201' post /containers/create '{"Image":"busybox","HostConfig":{"Color":1}}'
		prints '*may restrict access*400' post /containers/create '{"Image":"busybox","ReadonlyRootfs":true}'`},
	{"files", `
		prints /proc/mounts docker exec up sh -c 'test -f /.dockerenv && readlink /etc/mtab'
		docker exec up grep -q "/docker/containers/$(docker inspect -f '{{.Id}}' up)/hostname" /proc/self/mountinfo
		prints '' docker diff up`},
	{"name servers", `
		servers() { grep ^nameserver | grep -v -e ' 127\.' -e : || true; }
		docker exec up cat /etc/resolv.conf >resolv.conf
		for server in $(servers </etc/resolv.conf | cut -d' ' -f2); do grep -qx "nameserver $server" resolv.conf; done
		prints 'nameserver 10.0.0.1' docker run --rm --dns 10.0.0.1 --dns-search . busybox grep -e nameserver -e ndots:0 /etc/resolv.conf`},
	{"edits in /etc", `
		docker network create --subnet 172.30.0.0/24 extra
		docker run -d --name edits --init busybox sleep 999
		docker exec edits sh -c 'echo 10.0.0.1 mine >>/etc/hosts; echo nameserver 10.0.0.2 >/etc/resolv.conf'
		docker network connect extra edits
		prints 2 docker exec edits grep -c -e mine -e 172.30.0 /etc/hosts
		docker network disconnect extra edits
		prints '10.0.0.1 mine' docker exec edits grep -e mine -e 172.30.0 /etc/hosts
		docker restart edits
		prints 'nameserver 10.0.0.2' docker exec edits grep -h -e mine -e nameserver /etc/hosts /etc/resolv.conf`},
	{"working directory", `
		echo copied >file
		docker create --name workdir -w /app/src busybox cat file
		docker cp file workdir:/app/src
		prints copied docker start -a workdir
		fails 'not a directory' docker create -w /etc/passwd busybox`},
	{"empty command", `
		docker create --name empty --entrypoint '' busybox ''
		docker cp empty:/etc/passwd passwd
		fails 'no command' docker start empty`},
	{"owner of a copy", `
		echo copied >file
		docker create --name owner -u 33:44 busybox stat -c %u:%g /archived /plain
		docker cp -a file owner:/archived
		docker cp file owner:/plain
		prints 0:0,33:44 docker start -a owner`},
	{"short archives", `
		tar c -T /dev/null | docker cp - up:/tmp
		echo copied >file
		tar c --format ustar file | head -c 519 | docker cp - up:/tmp
		prints copied docker exec up cat /tmp/file
		tar c --format ustar file | head -c 515 | fails truncated docker cp - up:/tmp`},
	{"private IPC", `
		docker run -d --name private --init --ipc private busybox sleep 999
		fails 'non-shareable IPC' docker run --rm --ipc container:private busybox true`},
	{"small log files", `prints a docker run --rm --log-opt max-size=10k busybox echo a`},
	{"many execs", `
		docker run -d --name many --init busybox sleep 999
		for i in $(seq 66); do
			prints 200 post "/exec/$(post /containers/many/exec '{"Cmd":["sleep","999"]}' | cut -d'"' -f4)/start" '{"Detach":true}'
		done
		docker rm -f many`},
	{"output of a slow health check", `
		docker run -d --name slow --init --health-cmd 'echo partial; sleep 99' --health-timeout 300ms --health-interval 100ms busybox sleep 999
		eventually prints '*Health check exceeded timeout (300ms): partial*' docker inspect -f '{{json .State.Health.Log}}' slow
		docker rm -f slow`},
	{"OOM of a child process", `
		docker run -d --name hungry --init -m 16m --memory-swap 16m busybox sleep 999
		docker exec -d hungry tail /dev/zero
		eventually prints 'oom*' events -f container=hungry -f event=oom
		prints 'true true' docker inspect -f '{{.State.Running}} {{.State.OOMKilled}}' hungry
		docker rm -f hungry`},
	{"labels of image events", `
		docker commit -c 'LABEL k=v' up labeled:1
		docker tag labeled:1 labeled:2
		prints 'tag,tag' events -f type=image -f event=tag -f label=k=v
		classic built 'FROM busybox\nLABEL k=built\n'
		prints tag events -f type=image -f label=k=built
		prints '*create*' events -f container=`},
	{"moved tag", `
		docker tag busybox moving
		docker create --name moved moving
		prints moving docker ps -a -f name=moved --format '{{.Image}}'
		docker tag "$(docker commit up)" moving
		prints "$(docker image inspect -f '{{.Id}}' busybox)" docker ps -a --no-trunc -f name=moved --format '{{.Image}}'`},
	{"unknown driver", `
		docker volume create plain
		prints '' docker volume ls -q -f driver=other
		prints '' docker network ls -q -f driver=other`},
	{"link to a shared network", `
		docker run -d --name guest --init --network container:up busybox sleep 999
		prints "$(docker exec up hostname -i)*" docker run --rm --link guest busybox grep guest /etc/hosts`},
	{"classic build with a volume", `
		prints '*Step 3/3 : RUN touch*' classic volume 'FROM busybox\nVOLUME /new /tmp\nRUN touch /new/f && test -k /tmp\n'
		fails Dockerfile:3 classic failing 'FROM busybox\nVOLUME /new\nRUN false\n'`},
	{"date of a classic build", `
		before=$(date +%s)
		classic dated 'FROM busybox\nLABEL a=b\n'
		classic again 'FROM busybox\nLABEL a=b\n'
		test "$(date +%s -d "$(docker image inspect -f '{{.Created}}' dated)")" -ge $before
		prints "$(docker images -q dated)" docker images -q again`},
	{"exec with an unknown user", `prints '*unable to find user ghost*400' post /containers/up/exec '{"User":"ghost","Cmd":["true"]}'`},
	{"messages", `
		fails 'No such image: ghost' docker save -o saved.tar busybox ghost
		docker tag busybox second
		fails 'conflict: unable to delete * (cannot be forced)' docker rmi "$(docker images -q second)"
		docker create -v used:/data busybox
		fails 'volume is in use' docker volume rm used`},
	{"malformed requests", `
		prints '*unexpected content after JSON*400' post /containers/ghost/exec '{} x'
		prints '*invalid JSON*400' post /commit '{'
		prints '*invalid resize height*400' api POST '/exec/ghost/resize?h=x&w=1'
		prints 'client version 1.23 is too old*400' api GET /v1.23/version
		prints '*cannot be after*400' api GET '/events?since=2&until=1'
		prints '*cannot be blank*400' api DELETE /images/%20
		prints 200 api OPTIONS /
		fails 'ambiguous tag' docker tag busybox sha256:1
		fails 'invalid filter' docker images -f dangling=maybe
		fails 'invalid filter' docker image prune -f --filter until=soon
		fails 'cannot join own network' docker create --name self --network container:self busybox
		fails 'Requested CPUs are not available' docker create --cpuset-cpus 1000 busybox
		fails 'invalid mode: bad' docker create --volumes-from up:bad busybox`},
	{"normalized settings", `
		DOCKER_API_VERSION=1.39 docker create --name normalized -w /tmp/ -u 7: busybox id -u
		prints '/tmp shareable overlayfs' docker inspect -f '{{.Config.WorkingDir}} {{.HostConfig.IpcMode}} {{.GraphDriver.Name}}' normalized
		prints 7 docker start -a normalized
		eventually prints 7 docker logs --tail any normalized
		prints '*"ImageManifestDescriptor":{*"os":"linux"*' api GET /containers/json
		prints '*"Descriptor":{*"os":"linux"*' api GET '/images/busybox/json?platform=linux'
		prints '*"BridgeNfIptables":false*"Expected":*' api GET /v1.48/info
		docker commit normalized
		prints '*"RepoTags":?"*none*' api GET /v1.42/images/json
		prints '*Pragma: no-cache*' api GET /_ping --include`},
	{"read-only destination", `
		echo copied >file
		fails 'marked read-only' docker cp file "$(docker create --read-only busybox):/tmp"`},
	{"names of links", `
		docker create --name linker --link up:alias busybox
		prints '*"Names":?"/up",*"/linker/alias"*' api GET /containers/json
		prints /up docker inspect -f '{{.Name}}' linker/alias
		fails 'host type networking' docker run --rm --link "$(docker run -d --init --network host busybox sleep 999)" busybox true`},
	{"states of an exec", `
		create() { post /containers/states/exec "{\"Cmd\":[\"$1\"]}" | cut -d'"' -f4; }
		docker run -dt --name states --init busybox sleep 999
		prints unset docker exec states sh -c 'echo ${TERM-unset}'
		prints '*not found*400' post "/exec/$(create ghost)/start" '{"Detach":true}'
		retried=$(create true) expired=$(create true)
		docker pause states
		prints '*is paused*409' post "/exec/$retried/start" '{"Detach":true}'
		docker unpause states
		prints 200 post "/exec/$retried/start" '{"Detach":true}'
		docker kill states
		prints '*is not running*409' api POST "/exec/$retried/resize?h=1&w=1"
		docker start states
		prints '*No such exec instance*404' post "/exec/$expired/start" '{"Detach":true}'`},
	{"execs of a removed container", `
		create() { post /containers/removed/exec "{\"Cmd\":[\"sleep\",\"$1\"]}" | cut -d'"' -f4; }
		docker run -d --name removed --init busybox sleep 999
		exited=$(create 0) killed=$(create 999)
		prints 200 post "/exec/$killed/start" '{"Detach":true}'
		prints 200 post "/exec/$exited/start" '{"Detach":true}'
		eventually prints '*"ExitCode":0*' api GET "/exec/$exited/json"
		docker rm -f removed
		prints '*No such exec instance*404' api GET "/exec/$exited/json"
		eventually prints '*"ExitCode":137*' api GET "/exec/$killed/json" # unlike in Docker, where the status is lost`},
	{"files below the root directory", `
		id=$(docker run -d --init --hostname rooted busybox sleep 999)
		dir=$(docker info -f '{{.DockerRootDir}}')/containers/$id
		prints rooted cat "$dir/hostname"
		echo 10.0.0.3 edited >>"$dir/hosts"
		docker exec $id grep edited /etc/hosts
		docker rm -f $id
		test ! -L "$dir"`},
	{"PID namespace of a stopped container", `
		owner=$(docker create busybox)
		prints "*failed to join PID namespace*$owner is not running*500" api POST "/containers/$(docker create --pid container:$owner busybox)/start"`},
	{"unusable image names", `
		prints '{"message":"invalid reference format"}400' post /containers/create '{"Image":"a:b:c"}'
		prints '*no image and no command specified*400' post /containers/create '{"Image":""}'
		prints '*no image specified*400' post /containers/create '{"Image":"","Cmd":["true"]}'
		prints '*config cannot be empty*400' post /containers/create '{}'`},
	{"ancestors", `
		derive() { docker commit -c "LABEL step=$2" "$(docker create $1)" $2 && docker create --name of-$2 $2; }
		derive busybox parent && derive parent child
		prints '*of-child*of-parent*' docker ps -a -f ancestor=busybox --format '{{.Names}}'
		prints of-child,of-parent docker ps -a -f ancestor=parent -f name=of- --format '{{.Names}}'
		prints of-child docker ps -a -f ancestor=child --format '{{.Names}}'`},
	{"removal by digest", `
		docker tag busybox digested:1
		docker rmi "digested@$(docker image inspect -f '{{.Id}}' busybox)"
		fails 'No such image' docker image inspect digested:1
		docker image inspect busybox`},
	{"sorted processes", `
		docker top up -o pid,comm --sort=-comm | tail -1 | grep muster-init
		docker top up --sort comm -o pid,comm | tail -1 | grep sleep
		fails 'unknown sort key' docker top up --sort=color`},
	{"templates of muster's CLI", `
		prints 'linux inactive' muster info --format '{{.OSType}} {{.Swarm.LocalNodeState}}'
		prints '*buildx v*' muster buildx version`},
	{"MTU", `
		docker network create inherits
		docker network create -o com.docker.network.driver.mtu=1400 own
		prints 1380 docker exec up cat /sys/class/net/eth0/mtu
		prints 1380,1400 docker run --rm --network inherits --network own busybox cat /sys/class/net/eth0/mtu /sys/class/net/eth1/mtu`},
	{"tasks", `
		muster swarm init --advertise-addr $ADDR
		muster service create -q --name web --init --read-only --user 33 --mount type=tmpfs,dst=/tmp busybox sleep 999
		prints /proc/mounts docker exec $(container web) sh -c 'test -f /.dockerenv && readlink /etc/mtab'
		docker exec -u 0 $(container web) touch /etc/hosts # unlike in Docker, because releases allowed it
		echo copied >file
		docker cp -a file $(container web):/tmp
		prints 33 docker exec $(container web) stat -c %u /tmp/file`},
}

// TestDockerParity covers small behaviors of dockerd that scripts, libraries and programs in containers depend on.
func TestDockerParity(t *testing.T) {
	t.Parallel()
	rack := nodes.Build(t, nodes.Config{Nodes: 1, Flags: []string{"--mtu", "1380"}})
	node := rack.Nodes[0]
	client := dockerrack.Client(t, node).With("TESTDATA="+dockerrack.Testdata(""), "ADDR="+node.Addr.String(), "SOCKET="+dockerrack.Socket(node))
	rack.Start()
	fleet.Of(rack, t).Load(pack.Busybox("busybox:latest"))
	for _, row := range dockerParityRows {
		t.Run(row.name, func(t *testing.T) { dockerrack.RunScript(t, client, parityPrelude+row.script) })
	}
	dockerrack.RunScript(t, client, `muster swarm leave --force; docker rm -fv $(docker ps -aq)`)
}
