package stories

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
	"github.com/muster/muster/integration/releases"
	"github.com/muster/muster/manager/login/logintest"
)

// goldenObjects creates an object of every kind, on the manager. Extend it for the kinds that a release adds.
// The snapshot is taken halfway, so that the raft log has entries after it.
const goldenObjects = `
muster swarm update --task-history-limit 7 --cert-expiry 2400h
muster node update --label-add disk=ssd node2
muster network create --subnet 10.20.0.0/24 --label tier=back --attachable back
muster network create --internal --opt policy=deny vault
printf 'old secret,' | muster secret create --label owner=web password -
printf 'config on {{.Node.Hostname}},' | muster config create --template-driver golang settings -
muster volume create --group shop --label owner=sales unused

quick='-q --update-monitor 0s --stop-grace-period 0s --drain-timeout 0s'
muster service create $quick --name web --label team=shop --network name=back,alias=www --publish 8111:80 --env STAGE=1 \
	--constraint node.labels.disk==ssd --limit-memory 64m --secret password --config source=settings,target=/settings \
	--mount source=data,target=/data server:1 /run/secrets/password /settings /data/file
printf 'volume' >file
muster cp file web.1:/data/file
muster service update -q --env-add STAGE=2 web
muster service create $quick --name agent --mode global --network vault --endpoint-mode dnsrr server:1 /etc/hostname
muster service create $quick --name pod --init-container name=prepare,image=server:1 server:1 /etc/hostname
muster service autoscale --min 1 --max 3 --cpu 70 pod
muster service create -q --name migrate --mode replicated-job --replicas 2 server:1
muster service create -q --name sweep --mode global-job server:1
muster service create -q --name yearly --schedule '0 0 29 2 *' --time-zone Europe/Berlin server:1
muster service run -q yearly

cat >compose.yaml <<END
services:
  app:
    image: server:1
    command: [/banner]
    ports: ["8112:80"]
    configs: [banner]
    stop_grace_period: 0s
    deploy: {update_config: {monitor: 0s}}
configs:
  banner: {content: stack}
END
muster stack deploy -q shop
muster user create --role viewer alice
muster user create --role deployer,stack=shop bob
muster user disable bob

muster swarm update --snapshot-interval 1
timeout 30 bash -c 'until compgen -G "$0/raft/snapshots/*/state.bin"; do sleep 0.1; done' "$STATE_DIR"
muster swarm update --snapshot-interval 5000

printf 'secret,' | muster secret update password -
sed -i 's/^    image: .*/&\n    environment: {STAGE: "2"}/' compose.yaml
muster stack deploy -q shop
muster service create $quick --name paused --depends-on migrate:completed server:1 /etc/hostname
muster service pause --to-zero paused
muster config create removed file
muster config rm removed

muster auth oidc set --issuer "$ISSUER" --client-id "$CLIENT_ID" --ca provider.pem
muster auth oidc grant dev operator
muster token create --description 'nightly build' alice >/dev/null
muster context export exported "$GOLDEN/context.json" --user alice
muster user cert alice alice
export MUSTER_CONTEXT_DIR=$GOLDEN/contexts
muster context import token "$GOLDEN/context.json"
muster context import certificate "$GOLDEN/context.json"
muster context update certificate --cert alice/cert.pem --key alice/key.pem
muster context use certificate

muster swarm backup keygen "$GOLDEN/backup.key"
muster swarm backup schedule set -R "$GOLDEN/backup.key.pub" --schedule '0 0 29 2 *' --keep 3 "$PWD/backups"
muster swarm update --autolock
`

// These are the commands whose output is recorded. goldenStateQueries shows only objects that a backup also
// contains.
const (
	goldenStateQueries = `service inspect web agent pod migrate sweep yearly paused shop_app
		service history --format json web
		service runs --format json yearly
		network inspect back vault shop_default
		secret inspect password
		config ls --format {{.ID}}:{{.Name}}
		config inspect settings
		volume inspect data unused
		node inspect node1 node2
		stack history --format json shop
		stack export shop
		user inspect alice bob
		token ls --format json alice
		auth oidc inspect
		swarm backup schedule show --format json
		swarm join-token -q worker
		swarm join-token -q manager
		swarm unlock-key -q`
	goldenNodeQueries = `service ps --no-trunc --format {{.ID}}:{{.Name}}:{{.Node}} web
		service ps --no-trunc --format {{.ID}}:{{.Name}}:{{.DesiredState}} migrate sweep
		inspect --type image server:1
		service logs --timestamps web
		service logs --timestamps yearly
		events --no-follow --after 0 --filter type=service --format json
		audit --filter method=CreateService --format json
		info --format {{.Swarm.Cluster|json}}`
)

// TestWriteGolden is "make golden": the binary of the newest release writes the files that
// [TestGolden] opens.
func TestWriteGolden(t *testing.T) {
	if os.Getenv("MUSTER_WRITE_GOLDEN") != "1" {
		t.Skip(`not a test: "make golden" runs it once for each release`)
	}
	release := releases.Newest(t)
	if _, err := os.Stat(release.Golden("")); err == nil {
		t.Fatalf("release %s already has golden files, and they must not change", release.Name())
	}
	binary, work, out := releases.Binary(t, release.Commit), t.TempDir(), t.TempDir()
	c := fleet.Make(goldenRack(t, filepath.Dir(binary)), t, 1)
	manager, worker := c.Nodes[0], c.Nodes[1]
	c.LoadFile(goldenImage(t))

	addr := netip.AddrPortFrom(worker.Addr, 8443).String()
	listener, err := worker.Listen(t.Context(), addr)
	if err != nil {
		t.Fatal(err)
	}
	provider := logintest.New(t, listener, addr)
	defer provider.Close()
	if err := os.WriteFile(filepath.Join(work, "provider.pem"), provider.CA, 0o600); err != nil {
		t.Fatal(err)
	}
	script := func(text string) {
		t.Helper()
		cmd := manager.Command(t.Context(), "bash", "-euxo", "pipefail", "-c", text)
		cmd.Dir = work
		cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(binary)+":"+os.Getenv("PATH"), "MUSTER_HOST=unix://"+manager.Socket(),
			"GOLDEN="+out, "STATE_DIR="+manager.StateDir(), "ISSUER="+provider.Issuer, "CLIENT_ID="+logintest.ClientID)
		if r, err := manager.Run(cmd); err != nil || r.Exit != 0 {
			t.Fatalf("%v\n%s%s", err, r.Stdout, r.Stderr)
		}
	}
	script(goldenObjects)

	contents := goldenContents{
		UnlockKey: strings.TrimSpace(manager.MustMuster("swarm", "unlock-key", "-q")),
		Running:   map[string]int{"web": 1, "agent": 2, "pod": 1, "shop_app": 1},
		Responses: map[string]string{"8111": "secret,config on node2,volume", "8112": "stack"},
	}
	awaitServing(c, contents)
	c.Eventually("the rollouts to complete", fleet.Converge, func() error {
		if out := manager.MustMuster("service", "inspect", "-f", "{{.UpdateStatus.State}}", "web", "shop_app"); out != "completed\ncompleted\n" {
			return fmt.Errorf("the update states are %q", out)
		}
		return nil
	})
	contents.State, contents.Nodes = record(manager, goldenStateQueries), record(manager, goldenNodeQueries)
	script(`muster swarm backup -R "$GOLDEN/backup.key.pub" "$GOLDEN/backup.age"`)

	worker.Stop()
	manager.Stop()
	for _, n := range c.Nodes {
		n.Kill()
		mustRunAtRepoRoot(t, `tar --create --gzip --sparse --xattrs --numeric-owner --file "$1" -C "$2" .`, filepath.Join(out, n.Name+".tar.gz"), n.StateDir())
	}
	contents.Stopped = time.Now().UTC()
	data, err := json.MarshalIndent(contents, "", " ")
	if err == nil {
		err = os.WriteFile(filepath.Join(out, "contents.json"), append(data, '\n'), 0o644)
	}
	if err == nil {
		err = os.CopyFS(release.Golden(""), os.DirFS(out))
	}
	if err != nil {
		t.Fatal(err)
	}
}

// goldenImage returns an archive of the image server:1.
func goldenImage(t *testing.T) string {
	t.Helper()
	binary := filepath.Join(t.TempDir(), "server")
	mustRunAtRepoRoot(t, `gcc -Os -s -static -nostdlib -fno-stack-protector -Wl,-z,noseparate-code -o "$1" integration/nodes/stories/testdata/golden-server.c`, binary)
	archive, err := pack.Executable(t.TempDir(), "server:1", binary)
	if err != nil {
		t.Fatal(err)
	}
	return archive
}

// record runs one command per line of queries.
func record(n *nodes.Node, queries string) (recorded []goldenQuery) {
	for line := range strings.Lines(queries) {
		args := strings.Fields(line)
		recorded = append(recorded, goldenQuery{args, parseOutput(n.MustMuster(args...))})
	}
	return recorded
}
