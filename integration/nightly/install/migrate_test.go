package install

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"path/filepath"
	"strings"
	"testing"

	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/internal/dockerrack"
	"github.com/muster/muster/integration/internal/manual"
	"github.com/muster/muster/integration/internal/peer"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/database"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// mover is a root shell of a user who moves to muster.
type mover struct {
	story.Workflow
	prelude string
	// hosts replaces the hosts that a guide names.
	hosts *strings.Replacer
}

// newMover returns a shell on a host. Its muster commands go to another node, or to the same.
func newMover(t *testing.T, on, to *nodes.Node) *mover {
	t.Helper()
	bin := needs.Runtime(t, "muster-compose", "muster-container", "muster-kube")
	return &mover{
		Workflow: story.Workflow{T: t, Node: on, Dir: t.TempDir(), Bin: bin},
		prelude:  fmt.Sprintf(". %s\nexport MUSTER_HOST=unix://%s\n", dockerrack.Testdata("rows.sh"), to.Socket()),
		hosts:    strings.NewReplacer("ssh://root@m1", "unix://"+to.Socket(), "--node m1", "--node "+to.Name),
	}
}

// startDocker starts Debian's dockerd on the shell's host, with images. muster reaches it through a proxy, which
// fails the test on any request that could change Docker.
func (m *mover) startDocker(config string, images ...pack.Image) {
	t := m.T
	t.Helper()
	needs.Programs(t, "iptables")
	socket, readOnly := filepath.Join(m.Node.Dir, "dockerd.sock"), filepath.Join(m.Node.Dir, "read.sock")
	peer.Dockerd(t, m.Node, socket, config)
	proxy := &httputil.ReverseProxy{Transport: dockerrack.SocketTransport(socket), Rewrite: func(r *httputil.ProxyRequest) {
		if r.Out.URL.Scheme, r.Out.URL.Host = "http", "docker"; r.In.Method != http.MethodGet && r.In.Method != http.MethodHead {
			t.Errorf("migrate has sent %s %s", r.In.Method, r.In.URL)
		}
	}}
	listener := story.Try(net.Listen("unix", readOnly)).Must(t)
	t.Cleanup(func() { listener.Close() })
	go func() { _ = http.Serve(listener, proxy) }()

	m.Bin += ":" + filepath.Dir(needs.Cached(t, "debian13/usr/bin/docker"))
	m.prelude += fmt.Sprintf("export DOCKER_HOST=unix://%s\n", readOnly) + fmt.Sprintf(`docker() { DOCKER_HOST=unix://%s command docker "$@"; }`+"\n", socket)
	m.sh("mkdir -p ~/.docker/cli-plugins && ln -s " + needs.Cached(t, "docker-plugins/bin/docker-compose") + " ~/.docker/cli-plugins")
	for _, image := range images {
		m.sh("docker load -i " + peer.Archive(t, image))
	}
}

// sh runs a script that must succeed.
func (m *mover) sh(script string) {
	m.T.Helper()
	if r := m.Run("set -eu\n" + m.prelude + "set -x\n" + script); r.Exit != 0 {
		m.T.Fatalf("exit status %d:\n%s%s", r.Exit, r.Stdout, r.Stderr[max(len(r.Stderr)-4000, 0):])
	}
}

// read writes the files of a guide, and returns the commands of each block that names the running test.
func (m *mover) read(page string) (steps [][]manual.Example) {
	m.T.Helper()
	for _, b := range story.BlocksOf(m.T, page, m.T.Name()) {
		if b.File != "" {
			b.Write(m.T, m.Dir)
		} else {
			steps = append(steps, b.Commands)
		}
	}
	return steps
}

func (m *mover) follow(examples ...manual.Example) {
	m.T.Helper()
	for _, e := range examples {
		line := m.hosts.Replace(e.Command)
		r := m.Run("exec 2>&1\n" + m.prelude + line)
		e.Check(m.T, r.Exit, r.Stdout)
		if strings.HasPrefix(line, "export ") {
			m.prelude += line + "\n"
		}
	}
}

// siteImage serves /srv on port 80.
func siteImage(name string) pack.Image {
	image := pack.Busybox(name)
	image.Config.Cmd, image.Config.StopSignal = []string{"sh", "-c", "mkdir -p /srv; exec httpd -f -h /srv"}, "SIGKILL"
	return image
}

// TestMoveFromCompose follows the guide on a host without a cluster. It also checks the attributes of the files, and
// that repeated runs leave both sides as they are.
func TestMoveFromCompose(t *testing.T) {
	t.Parallel()
	needs.Programs(t, "curl", "python3")
	rack := nodes.New(t, 1)
	rack.Start()
	m := newMover(t, rack.Nodes[0], rack.Nodes[0])
	m.startDocker("{}", siteImage("blog:1.0"))
	steps := m.read("guides/from-docker.md")
	m.prelude += `
		theirs() { docker volume inspect --format '{{.Mountpoint}}' blog_posts; }
		ours() { muster volume inspect --format '{{.Mountpoint}}' blog_posts; }
		list() (cd "$1"; find . -printf '%p %y %m %U:%G %n %T@ %l\n' | sort; python3 -c 'import os; print(os.getxattr("index.html", "user.a"))'; du sparse)
	`
	m.sh(`docker compose up --detach
		cd $(theirs)
		echo Hello >index.html; ln index.html hard; ln -s /etc/passwd soft; mkfifo fifo; truncate -s 20M sparse
		python3 -c 'import os; os.setxattr("index.html", "user.a", b"b")'
		chown -hR 900:901 .; chmod 4755 hard`)
	m.follow(steps[0]...)
	m.sh(`prints '' muster volume ls -q; prints '' muster image ls -q
		fails 'resolve volume blog_posts' muster migrate --skip image blog; prints '' muster volume ls -q`)
	m.follow(steps[1]...)
	m.sh(`list $(theirs) >before; list $(ours) | diff before -
		prints blog muster volume inspect --format '{{index .Labels "com.docker.compose.project"}}' blog_posts
		fails 'muster already uses' muster migrate blog
		muster compose down
		prints '*image*present*volume*present*' muster migrate blog
		echo New >$(ours)/post
		fails 'differs in "post" and may be newer: keep it with --skip' muster migrate blog
		prints '*blog_posts*copied*as old*' muster migrate --rename-volume blog_posts=old blog
		prints '' sh -c 'muster run --name other blog:1.0 true && muster commit other blog:1.0 >/dev/null && muster rm other >/dev/null'
		id=$(muster image ls -q blog:1.0)
		fails 'muster has another image' muster migrate --skip volume blog; prints $id muster image ls -q blog:1.0
		fails 'is a socket of muster' muster migrate --from unix://` + dockerrack.Socket(rack.Nodes[0]) + `
		list $(theirs) | diff before -`)
	m.follow(steps[2]...)
	m.sh(`eventually prints New curl -fs http://localhost:8080/post; list $(theirs) | grep -F "$(grep index.html before)"`)
}

// TestMoveFromSwarm follows the guide with Postgres, from a Swarm to a cluster on another host and back.
func TestMoveFromSwarm(t *testing.T) {
	t.Parallel()
	rack := nodes.Build(t, nodes.Config{Nodes: 1, Spare: 1})
	fleet.Make(rack, t, 1)
	old, node := rack.Spare[0], rack.Nodes[0]
	postgres := database.Postgres().Image
	postgres.Name = "postgres:17"
	m := newMover(t, old, node)
	m.startDocker("{}", postgres, siteImage("shop:1.0"))
	steps := m.read("guides/from-swarm.md")
	m.prelude += `
		theirs() { echo "$1" | docker exec -i $(container shop_db) sql -h 127.0.0.1; }
		ours() { echo "$1" | muster exec -i shop_db sql; }
		rows="select count(*), md5(string_agg(note, ',' order by id)) from orders"
	`
	m.sh(`docker swarm init --advertise-addr ` + old.Addr.String() + `
		printf 's3\0cret\n\n' >password; docker secret create db-password password
		echo 'title = Shop' >shop.ini; docker config create shop.ini shop.ini
		docker stack deploy --resolve-image never -c stack.yml shop
		eventually theirs 'select 1'
		theirs 'create table orders as select id, md5(random()::text) note from generate_series(1, 100000) id'
		theirs "$rows" | tee rows | grep '^100000|'`)
	m.follow(steps[0]...)
	m.sh(`prints '' muster secret ls -q; prints '' muster config ls -q`)
	m.follow(steps[1]...)
	m.follow(steps[2][0])
	m.sh(`eventually prints '' docker ps -q`) // the guide has the user repeat the next command instead
	m.follow(steps[2][1:]...)
	m.sh(`prints '*present*present*present*present*present*' muster migrate shop`)
	m.follow(steps[3]...)
	m.sh(`eventually prints "$(cat rows)" ours "$rows"
		muster exec shop_db cat /run/secrets/db-password | cmp password -
		muster exec shop_web cat /shop.ini | cmp shop.ini -
		muster stack diff --exit-code -c stack.yml shop
		ours "insert into orders values (0, 'new')"
		ours "$rows" | tee rows | grep '^100001|'`)
	m.follow(steps[4]...)
	m.sh(`eventually prints "$(cat rows)" theirs "$rows"`)
}

// TestMigrateSwarmWithWorker moves a stack whose task has left an outdated volume on the manager. muster runs on the
// hosts of the Swarm.
func TestMigrateSwarmWithWorker(t *testing.T) {
	t.Parallel()
	rack := nodes.Build(t, nodes.Config{Nodes: 2, Flags: []string{"--gossip-port", "7947"}})
	first, second := rack.Nodes[0], rack.Nodes[1]
	manager, worker := newMover(t, first, first), newMover(t, second, first)
	image := siteImage("app:1")
	image.Config.Volumes = map[string]struct{}{"/cache": {}}
	manager.startDocker("{}", image)
	worker.startDocker("{}", image)
	steps := manager.read("guides/from-swarm.md")
	stop, resume := steps[0][0], steps[1][0]
	shared := "shared=" + manager.Dir + "\n"
	manager.prelude, worker.prelude = manager.prelude+shared, worker.prelude+shared
	manager.sh(`docker swarm init --advertise-addr ` + first.Addr.String() + `
		docker swarm join-token -q worker >token
		docker network create -d overlay proxy
		printf s3cret >key
		cat >stack.yml <<-EOF
		version: "3.8"
		services:
		  db:
		    image: app:1
		    volumes: ["data:/srv"]
		    networks: [proxy]
		    secrets: [{source: key, target: /etc/key}]
		    deploy: {placement: {constraints: [node.labels.db==1]}}
		volumes: {data: {}}
		networks: {proxy: {external: true}}
		secrets: {key: {file: ./key}}
		EOF
		docker node update --label-add db=1 $(docker node ls -q)
		docker stack deploy --resolve-image never -c stack.yml shop
		write() { docker exec $(container shop_db) sh -c 'echo old >/srv/rows'; }; eventually write`)
	worker.sh(`docker swarm join --token $(cat $shared/token) ` + first.Addr.String())
	manager.sh(`docker node update --label-add db=1 $(docker node ls -q -f role=worker)
		docker node update --label-rm db $(docker node ls -q -f role=manager)`)
	worker.sh(`write() { docker exec $(container shop_db) sh -c 'echo new >/srv/rows; echo hot >/cache/item'; }; eventually write`)

	rack.Start()
	first.MustMuster("swarm", "init", "--advertise-addr", first.Addr.String(), "--listen-addr", "0.0.0.0:2378", "--data-path-port", "4790")
	second.MustMuster("swarm", "join", "--listen-addr", "0.0.0.0:2378", "--token", strings.TrimSpace(first.MustMuster("swarm", "join-token", "-q", "worker")), first.Addr.String()+":2378")
	fleet.Of(rack, t).AwaitReady(2)
	manager.sh(`eventually prints '' docker ps -q
		eventually fails 'blocked   its data is not on this host' muster migrate shop
		prints '*network *proxy *manual*node.labels.db=1*shop_key *blocked*' muster migrate --plan shop
		remedy=$(muster migrate --plan shop_key | grep -o 'docker service create[^"]*')
		eval "$(echo "$remedy" | sed 's/create/create --no-resolve-image -d/; s/busybox/app:1/')"
		eventually muster migrate shop_key
		muster migrate --plan shop | grep 'node .*manual.*has containers of shop_db'
		docker node update --label-add db=1 $(docker node ls -q -f role=manager)`)
	worker.sh(`muster migrate --plan shop | grep -F '` + stop.Command + `'`)
	manager.sh(stop.Command)
	worker.sh(`eventually prints '' docker ps -q
		anonymous=$(muster migrate --plan shop | grep -o '[0-9a-f]*=NAME')
		fails 'another node may have newer data' muster migrate --node node2 --rename-volume ${anonymous%NAME}cache shop
		muster migrate --node node2 shop_data
		muster volume backup cache | tar -xO item | grep -x hot`)
	manager.sh(`prints '*shop_data *present*' muster migrate shop
		muster network create -d overlay proxy
		muster node update --label-add db=1 node2
		muster stack deploy --plan -c stack.yml shop | tee plan; if grep secret plan; then exit 1; fi
		muster stack deploy --quiet -c stack.yml shop
		prints new,s3cret muster exec shop_db cat /srv/rows /etc/key
		prints node2 running shop_db '{{.Node}}'
		muster stack diff --exit-code -c stack.yml shop
		fails 'muster already uses' muster migrate shop
		` + strings.Replace(resume.Command, "node.hostname==w1", "node.role==worker", 1)) // both hosts have one hostname
	worker.sh(`rows() { docker exec $(container shop_db) cat /srv/rows; }; eventually prints new rows`)
}

// TestMoveFromK3s follows the guide's commands on muster. It creates the files that k3s would export.
func TestMoveFromK3s(t *testing.T) {
	t.Parallel()
	rack := nodes.Build(t, nodes.Config{Nodes: 1, Flags: []string{"--kube-addr", ":6443"}})
	fleet.Make(rack, t, 1)
	m := newMover(t, rack.Nodes[0], rack.Nodes[0])
	m.Bin += ":" + needs.Cached(t, "kube-clients/bin")
	steps := m.read("guides/from-k3s.md")
	m.sh(`cp ` + peer.Archive(t, siteImage("shop:1.0")) + ` shop.tar
		cp ` + filepath.Join(checkout.Dir(), "docs/recipes/k3s/shop.yaml") + ` .
		echo '{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "keys", "namespace": "shop", "labels": null}, "data": {"KEY": "YQ=="}}' >keys.json
		mkdir pvc; echo old >pvc/rows; truncate -s 1M pvc/holes; tar --create --sparse --numeric-owner --xattrs --xattrs-include='*' --file data.tar --directory pvc .`)
	m.follow(steps[0]...)
	m.follow(steps[1]...)
	m.sh(`kubectl -n shop exec deployment/web -- sh -c 'echo $KEY >>/srv/rows'`)
	m.follow(steps[2]...)
	m.sh(`prints a,old tar -xOf data.tar rows`)
}
