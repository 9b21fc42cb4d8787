package access

import (
	"fmt"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/dockerrack"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// flood prints more than the pipes and flow control windows between a container and its client can hold.
const flood = "seq 100000; head -c 50000000 /dev/zero; echo; echo end"

// standaloneAccessRows are the test cases of TestStandaloneAccess. They run in order, on a node without a cluster.
var standaloneAccessRows = []struct{ name, script string }{
	{"attach", `
		prints out,err eval 'docker run --rm busybox sh -c "echo out; echo err >&2" >out 2>err; paste -d, out err'
		prints 'quiet' docker run --rm --log-driver none busybox echo quiet
		prints '/dev/pts/0?' docker run --rm -t --log-driver none busybox tty
		test "$(seq 200000 | docker run --rm -i busybox cat | cksum)" = "$(seq 200000 | cksum)"`},
	{"backpressure", `
		mkfifo gate
		docker run --name big --log-driver none busybox sh -c "$FLOOD" | { read -r _ <gate; cksum >sum; } &
		eventually docker exec big true
		prints running docker inspect -f '{{.State.Status}}' big
		echo >gate; wait
		test "$(cat sum)" = "$(sh -c "$FLOOD" | cksum)"
		docker start -a big | head -1
		prints 0 docker wait big`},
	{"logs", `
		docker run --name twice busybox printf 'a\nb\n' >/dev/null
		prints a,b docker start -a twice
		prints a,a,b,b docker logs -f twice`},
	{"cp", `
		mkdir host; echo copied >file
		docker create --name files -v /data -v "$PWD/host:/data/host" -v "$PWD/host:/ro:ro" busybox cat /tmp/file /data/file
		for dir in /tmp /data /data/host; do docker cp file files:$dir; done
		fails 'read-only' docker cp file files:/ro
		prints copied,copied docker start -a files
		docker cp files:/data back
		prints copied,copied,copied cat host/file back/file back/host/file`},
	{"diff, export and commit", `
		docker run --name edit -e A=1 busybox sh -c 'mkdir -p /tmp/d; echo new >/tmp/d/f; rm /usr/bin/yes'
		prints 'A /tmp/d,A /tmp/d/f,C /tmp,C /usr,C /usr/bin,D /usr/bin/yes' docker diff edit
		prints new eval 'docker export edit | tar xO tmp/d/f'
		fails 'not a valid change' docker commit -c 'RUN true' edit broken
		docker commit -a ann -m why -c 'CMD echo $A $(cat /tmp/d/f)' edit edited:1
		prints '1 new' docker run --rm edited:1
		prints 'ann why' docker image inspect -f '{{.Author}} {{.Comment}}' edited:1
		prints new docker run --rm "$(docker commit edit)" cat /tmp/d/f`},
	{"init and leave", `
		docker run -di --name shell busybox cat
		mkfifo exec.in attach.in
		docker exec -i shell cat <exec.in >exec.out &
		docker attach shell <attach.in >attach.out &
		docker logs -f shell >logs.out &
		exec 3>exec.in 4>attach.in
		say() { echo $1 >&3; echo $1 >&4; for out in exec attach logs; do eventually grep -q $1 $out.out; done; }
		say before
		muster swarm init --advertise-addr $ADDR; say member
		prints shell docker ps --format '{{.Names}}'
		prints inside muster exec shell echo inside
		muster service create -d --name shell --replicas 0 busybox true
		fails 'no service with tasks' muster kill shell
		prints inside muster exec /shell echo inside
		fails 'separate command' muster kill shell "$(docker ps -q --no-trunc)"
		muster swarm leave --force; say after
		docker kill shell; wait`},
}

// TestStandaloneAccess covers the streams and files of standalone containers.
//
// Engine API: GET /containers/{id}/changes, GET /containers/{id}/export, POST /commit
func TestStandaloneAccess(t *testing.T) {
	t.Parallel()
	rack := nodes.Build(t, nodes.Config{Nodes: 1})
	node := rack.Nodes[0]
	client := dockerrack.Client(t, node).With("TESTDATA="+dockerrack.Testdata(""), "ADDR="+node.Addr.String(), "FLOOD="+flood)
	rack.Start()
	fleet.Of(rack, t).Load(pack.Busybox("busybox:latest"))
	for _, row := range standaloneAccessRows {
		t.Run(row.name, func(t *testing.T) { dockerrack.RunScript(t, client, row.script) })
	}
	dockerrack.RunScript(t, client, `docker start shell; muster swarm init --advertise-addr $ADDR --autolock`)
	t.Run("users", func(t *testing.T) {
		for i, role := range []string{"viewer", "deployer", "deployer,name=sh*", "operator"} {
			name := fmt.Sprint("user", i)
			node.MustMuster("user", "create", name)
			node.MustMuster("role", "grant", name, role)
			cmd := node.MusterCommand(t.Context(), "port-forward", "shell", "8099:80")
			cmd.Env = append(cmd.Env, "MUSTER_HOST=", "MUSTER_CONTEXT_DATA="+node.MustMuster("context", "export", name, "-", "--user", name))
			if r, err := node.Run(cmd); err != nil || !strings.Contains(r.Stderr, "role admin") {
				t.Errorf("%s: %+v, %v; want a denial", role, r, err)
			}
		}
	})
	t.Run("locked, after a crash with a blocked client", func(t *testing.T) {
		dockerrack.RunScript(t, client, `
			mkfifo unread
			docker run --name blocked --log-driver local busybox sh -c "$FLOOD" 1<>unread 2>/dev/null &
			echo $! >client
			eventually docker exec blocked true`)
		node.KillDaemon()
		node.Start()
		dockerrack.RunScript(t, client, `
			kill -9 $(cat client)
			fails locked muster service ls
			fails 'muster container kill' muster kill shell
			prints 0 docker wait blocked
			prints 0 muster wait blocked
			prints end docker logs --tail 1 blocked
			prints inside docker exec shell echo inside
			fails 'No such container' docker top nothing`)
	})
	dockerrack.RunScript(t, client, `docker rm -fv $(docker ps -aq)`)
}
