package access

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/dockercli"
	"github.com/muster/muster/integration/internal/dockerrack"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

const socketGroup = "54321"

// asUser runs $SCRIPT as an ordinary user with the supplementary group $GROUP. The checkout may be in a private
// directory, so the user gets the binaries through bind mounts.
const asUser = `
	mkdir -p bin docker-bin
	mount --bind "$MUSTER_BIN" bin
	mount --bind "$DOCKER_BIN" docker-bin
	cp "$TESTDATA/rows.sh" .
	PATH=$PWD/bin:$PWD/docker-bin:$PATH exec setpriv --reuid 54320 --regid 54320 --groups "$GROUP" sh -euc '. ./rows.sh; eval "$SCRIPT"'`

// ordinaryUser returns a function that runs a script on the node as a user without root privileges.
func ordinaryUser(t *testing.T, rack *nodes.Rack) func(group, script string) {
	t.Helper()
	needs.Programs(t, "unshare", "setpriv")
	n, home := rack.Nodes[0], filepath.Join(rack.Dir, "home")
	if err := errors.Join(os.Chmod(rack.Dir, 0o711), os.Chmod(n.Dir, 0o711), os.Mkdir(home, 0o700), os.Chown(home, 54320, 54320)); err != nil {
		t.Fatal(err)
	}
	c := dockercli.WithPath(t, dockerrack.Socket(n)).With("HOME="+home, "DOCKER_CONFIG=", "MUSTER_HOST=unix://"+n.Socket(), "ADDR="+n.Addr.String(),
		"TESTDATA="+dockerrack.Testdata(""), "MUSTER_BIN="+filepath.Join(checkout.Dir(), "bin"), "DOCKER_BIN="+filepath.Dir(dockercli.Program(t)))
	c.Dir = home
	return func(group, script string) {
		t.Helper()
		c.With("GROUP="+group, "SCRIPT="+script).Run(t, "nsenter", "--net="+n.Path(), "unshare", "--mount", "sh", "-euc", asUser)
	}
}

func TestSocketGroup(t *testing.T) {
	t.Parallel()
	rack := nodes.Build(t, nodes.Config{Nodes: 1})
	n := rack.Nodes[0]
	rack.Start()
	fleet.Of(rack, t).Load(pack.Busybox("busybox:latest"))
	run := ordinaryUser(t, rack)
	const (
		denied  = `fails 'grant a group root access' muster ps; fails 'permission denied' docker ps`
		allowed = `prints keep muster ps -f name=keep --format '{{.Names}}'; prints ok docker exec keep echo ok`
	)
	// A running container keeps docker.sock open across restarts, so each daemon inherits that socket.
	n.MustMuster("run", "--detach", "--name", "keep", "--stop-signal", "KILL", "busybox", "sleep", "3600")
	run(socketGroup, denied)

	n.Restart("--group", socketGroup)
	run("54322", `fails 'join the group `+socketGroup+`, which grants root access' muster image ls; fails 'permission denied' docker ps`)
	run(socketGroup, allowed+`
		mkdir shop; cd shop
		printf 'FROM busybox\nRUN echo built >/file\nCMD cat /file\n' >Dockerfile
		echo 'services: {web: {build: ., deploy: {mode: replicated-job}}}' >compose.yaml
		muster build -q -t app .
		prints built muster run --rm app
		prints '*built*' muster compose up --build --abort-on-container-exit
		muster cp shop-web-1:/file copy; test -O copy
		muster compose down
		fails 'swarm init' muster stack deploy --build shop
		muster swarm init --advertise-addr $ADDR
		muster stack deploy --build shop
		prints built muster service logs --raw shop_web`)

	n.KillDaemon()
	n.Start()
	run(socketGroup, allowed)
	n.Restart()
	run(socketGroup, denied)
	n.MustMuster("rm", "--force", "keep")
}
