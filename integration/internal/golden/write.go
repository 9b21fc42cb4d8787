package golden

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/internal/localregistry"
	"github.com/muster/muster/integration/internal/pebble"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/kubectl"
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
muster user create --role deployer,stack=shop carol

printf 'built,' >built
printf 'FROM server:1\nCOPY built /built\n' >Dockerfile
muster build -q -t built:1 .
muster swarm update --acme-directory "$ACME" --acme-ca "$ACME_CA"
muster secret create site-tls site.pem
muster service create $quick --name site --constraint node.hostname==node2 --route acme.test --route internal.test,tls=internal \
	--route secret.test,tls=site-tls --route internal.test/admin,tls=internal,allow=192.0.2.0/24 built:1 /built
echo "ann:$(openssl passwd -6 secret)" | muster secret create staff -
muster swarm update --trusted-proxy "$CLIENT"
muster service update -q --route-add 'login.test,tls=internal,basic-auth=staff,realm=staff,hsts,response-header=X-Frame-Options: DENY' \
	--route-add www.login.test,tls=internal,redirect-to=login.test,redirect-status=301 \
	--route-add api.test,tls=internal,cors=https://app.test,max-body=16,timeout=30s --route-add api.test/slow,tls=internal,rate-limit=1/h \
	--route-add sso.test,tls=internal,forward-auth=http://pod --route-add sso.test/closed,tls=internal,forward-auth=http://migrate site

kubectl apply -f "$MANIFESTS"
kubectl -n team rollout status deployment/app
kubectl -n team rollout status statefulset/db
muster cp file team_app.1:/data/file
muster cp file team_db_sts.1:/data/file

muster network create --driver bridge --scope local --subnet 10.30.0.0/24 lan
muster run -d --name single --restart always --stop-timeout 0 --network lan -p 8113:80 -v notes:/notes -v /scratch built:1 \
	/built /notes/file /scratch/file /file
for dir in /notes /scratch ''; do muster container cp file single:$dir/file; done
muster run --name exited --label team=shop server:1
muster commit exited committed:1
cat >local.yaml <<END
services:
  app: {image: "built:1", command: [/data/file], ports: ["8114:80"], volumes: ["data:/data"], restart: always}
volumes: {data: {}}
END
muster compose -p local -f local.yaml up -d
muster container cp file local-app-1:/data/file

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
kubectl -n team set env deployment/app STAGE=2
kubectl -n team rollout status deployment/app

muster auth oidc set --issuer "$ISSUER" --client-id "$CLIENT_ID" --ca provider.pem
muster auth oidc grant dev operator
muster token create --description 'nightly build' alice >/dev/null
muster context export exported "$GOLDEN/context.json" --user alice
muster context export exported carol.json --user carol
muster user cert alice alice
export MUSTER_CONTEXT_DIR=$GOLDEN/contexts
muster context import token "$GOLDEN/context.json"
muster context import deployer carol.json
muster context import certificate "$GOLDEN/context.json"
muster context update certificate --cert alice/cert.pem --key alice/key.pem
muster context use certificate

muster user create --role deployer,stack=shop ci
openssl x509 -in "$CI_KEY" -out ci.pem
muster user trust add ci main --issuer "$CI_ISSUER" --ca ci.pem --ttl 2h --claim repository_id=4711 --claim ref=main
muster context export exported ci.json --ci
muster context import ci ci.json
MUSTER_HOST= muster --context ci auth login --ci --id-token-file "$CI_TOKEN"
muster swarm join-token create -q --once --ttl 2h --label zone=b worker >"$GOLDEN/valid.token"
muster swarm join-token create -q --ttl 1s worker >"$GOLDEN/expired.token"

echo "$PASSWORD" | muster login --username "$USERNAME" --password-stdin "$REGISTRY"
for name in pending rejected; do
	muster service create $quick --name $name --constraint node.hostname==node2 --with-registry-auth "$REGISTRY/app:1" /etc/hostname
done

muster swarm backup keygen "$GOLDEN/backup.key"
muster swarm backup schedule set -R "$GOLDEN/backup.key.pub" --schedule '0 0 29 2 *' --keep 3 "$BACKUPS"
muster notify add hook --heartbeat 1h --url "$RECEIVER"

# Each copy of the volume ledger has its own content. No second backup or round becomes due.
muster service create $quick --name ledger --constraint node.hostname==node2 --publish 8115:80 --mount source=ledger,target=/data \
	server:1 /data/file
muster service update -q --constraint-rm node.hostname==node2 ledger
write() { printf "content of the $1" >file; muster cp file ledger.1:/data/file; }
write snapshot
muster volume snapshot create --name first ledger
write backup
muster volume update --backup '0 0 29 2 *' --backup-keep 5 ledger
timeout 120 bash -c 'until muster volume inspect ledger | grep LastBackup && muster volume backups ls -q @images | grep .; do sleep 1; done'
write standby
muster volume update --standby node1 --standby-interval 7d ledger
timeout 60 bash -c 'until muster volume inspect ledger | grep StandbyCapturedAt; do sleep 1; done'
write volume

muster service create $quick --name journal --constraint node.hostname==node2 --publish 8116:80 \
	--mount source=journal,target=/journal server:1 /journal/file
muster service update -q --constraint-rm node.hostname==node2 journal
printf 'content of the standby' >file
muster cp file journal.1:/journal/file
muster volume update --backup off --standby node1 --standby-interval 7d --failover-after 10s journal
timeout 60 bash -c 'until muster volume inspect journal | grep StandbyCapturedAt; do sleep 1; done'
printf 'content of the volume' >file
muster cp file journal.1:/journal/file

muster service create -q --detach --name oversized --reserve-memory 1000000g server:1 /etc/hostname
muster findings silence no-capacity oversized --for 7d --reason 'a larger node is ordered'

muster service create $quick --name cache --constraint node.hostname==node2 --publish 8117:80 --mount target=/data server:1 /data/file
printf 'content of the anonymous volume' >file
muster cp file cache.1:/data/file
muster service update -q --force cache
timeout 60 bash -c 'until muster volume ls | grep "cache.1.*kept until"; do sleep 1; done'

mkdir blog
echo 'services: {app: {image: "server:${TAG}", deploy: {replicas: 0}}}' >blog/compose.yaml
echo 'services: {tool: {image: "server:1", profiles: [tools], deploy: {replicas: 0}}}' >blog/production.yaml
echo TAG=1 >blog/production.env
muster stack deploy -q -c blog/compose.yaml -c blog/production.yaml --env-file blog/production.env --profile tools --bind host blog

muster service create $quick --name orders --constraint node.hostname==node2 --publish 8118:80 --mount source=orders,target=/data \
	server:1 /data/file
muster service update -q --constraint-rm node.hostname==node2 orders
printf 'content that passed' >file
muster cp file orders.1:/data/file
muster volume update --backup '0 0 29 2 *' --backup-keep 5 orders
timeout 120 bash -c 'until muster volume inspect orders | grep LastBackup; do sleep 1; done'

muster swarm update --autolock
`

// goldenBackupTests runs after the cluster's backup, so that backup contains no verdict. The first backup of the volume
// orders passes its test. The second one fails, because the server exits if it has no arguments.
const goldenBackupTests = `
muster volume update --backup-test ready orders
muster volume backups test orders
printf 'content that failed' >file
muster cp file orders.1:/data/file
muster volume backups create orders
muster service update -q --detach --args '' orders
(! muster volume backups test orders 2>&1) | grep 'failed its test'
muster service rollback -q orders
`

// goldenImageUpdates runs after the tag has moved. It leaves one update pending, and rolls the other back.
const goldenImageUpdates = `
muster service update -q --image-updates notify --image-updates-schedule @manual pending
muster service update -q --image-updates apply --image-updates-schedule '0 0 29 2 *' --image-updates-min-age 24h rejected
muster service update-image -q rejected
muster service rollback -q rejected
timeout 60 bash -c 'until muster image updates | grep "^pending .*outdated"; do sleep 1; done'
muster image updates | grep '^rejected .*rolled back'
`

// These are the commands whose output is recorded. goldenStateQueries shows only objects that a backup also
// contains.
const (
	goldenStateQueries = `service inspect web agent pod migrate sweep yearly paused shop_app site team_app team_db_sts pending rejected
		image updates --format {{.Service}}:{{.Image}}:{{.Mode}}:{{.Running}}:{{.Digest}}:{{.SeenAt}}
		route ls --format {{.Host}}{{.Path}}:{{.Service}}:{{.Certificate}}
		route ca
		route proxies
		notify ls --format {{.Name}}:{{.Format}}:{{.Heartbeat}}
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
		stack history --format json blog
		findings silences --format json
		user inspect alice bob carol
		user trust ls --format json
		token ls --format json alice
		auth oidc inspect
		swarm backup schedule show --format json
		swarm join-token -q worker
		swarm join-token -q manager
		swarm unlock-key -q`
	goldenNodeQueries = `service ps --no-trunc --format {{.ID}}:{{.Name}}:{{.Node}} web
		service ps --no-trunc --format {{.ID}}:{{.Name}}:{{.DesiredState}} migrate sweep
		inspect --type image server:1 built:1 committed:1
		container inspect --format {{.Id|json}}{{.Config|json}}{{.HostConfig|json}}{{.Mounts|json}} single exited local-app-1
		container logs --timestamps exited
		network inspect --format {{.Name}}:{{.IPAM|json}} lan local_default
		volume ls --quiet
		volume snapshot ls --quiet ledger
		volume backups ls --quiet ledger
		volume inspect --format {{.Protection|json}} ledger journal
		swarm join-token ls --format {{.ID}}:{{.Role}}:{{.Status}}:{{.Labels}}
		service logs --timestamps web
		service logs --timestamps yearly
		events --no-follow --after 0 --filter type=service --format json
		audit --filter method=CreateService --format json
		info --format {{.Swarm.Cluster|json}}`
	goldenKubernetesPaths = `/api/v1/namespaces/team /api/v1/namespaces/team/configmaps/settings /api/v1/namespaces/team/secrets
		/api/v1/namespaces/team/services /api/v1/persistentvolumeclaims /apis/apps/v1/deployments /apis/apps/v1/statefulsets
		/apis/batch/v1/cronjobs /apis/networking.k8s.io/v1/ingresses /apis/networking.k8s.io/v1/networkpolicies
		/apis/rbac.authorization.k8s.io/v1/roles /apis/rbac.authorization.k8s.io/v1/rolebindings`
)

// Write has the programs of a release write the files that [Check] opens.
func Write(t *testing.T, release releases.Release) {
	t.Helper()
	if _, err := os.Stat(release.Golden("")); err == nil {
		t.Fatalf("release %s already has golden files, and they must not change", release.Name())
	}
	bin, out := releases.Programs(t, release.Commit), t.TempDir()
	c := fleet.Make(goldenRack(t, bin, bin), t, 1)
	manager, worker := c.Nodes[0], c.Nodes[1]
	c.LoadFile(goldenImage(t))
	listenForNotifications(t, c)
	script := goldenShell(t, c, bin, out)
	pushVersion := serveGoldenRegistry(t, c)
	pushVersion("1")
	script(goldenObjects)
	pushVersion("2")
	script(goldenImageUpdates)
	awaitFence(t, c)

	contents := goldenContents{
		UnlockKey: strings.TrimSpace(manager.MustMuster("swarm", "unlock-key", "-q")),
		Running: map[string]int{
			"web": 1, "agent": 2, "pod": 1, "shop_app": 1, "site": 1, "team_app": 1, "team_db_sts": 1, "ledger": 1,
			"journal": 1, "pending": 1, "rejected": 1, "cache": 1, "orders": 1,
		},
		Responses: map[string]string{
			"8111": "secret,config on node2,volume", "8112": "stack", "30080": "volume",
			"8115": "content of the volume", "8116": "content of the volume",
		},
		Pages: []goldenPage{
			{URL: "https://acme.test", Body: "built,"},
			{URL: "https://internal.test", Body: "built,"},
			{URL: "https://secret.test", Body: "built,"},
			{URL: "https://ingress.test", Body: "secret,config,volume"},
			{URL: "http://node1:8113", Body: "built,volumevolumevolume"},
			{URL: "http://node1:8114", Body: "volume"},
		},
	}
	awaitServing(c, contents)
	for i, want := range contents.Pages {
		contents.Pages[i] = awaitPage(t, c, want)
	}
	checkRouteOptions(t, c)
	get := kubernetesReader(t, c, manager)
	for path := range strings.FieldsSeq(goldenKubernetesPaths) {
		contents.Kubernetes = append(contents.Kubernetes, goldenQuery{[]string{path}, parseOutput(get(path))})
	}
	c.Eventually("the rollouts to complete", fleet.Converge, func() error {
		if out := manager.MustMuster("service", "inspect", "-f", "{{.UpdateStatus.State}}", "web", "shop_app"); out != "completed\ncompleted\n" {
			return fmt.Errorf("the update states are %q", out)
		}
		return nil
	})
	contents.State, contents.Nodes = record(manager, goldenStateQueries), record(manager, goldenNodeQueries)
	script(`muster swarm backup -R "$GOLDEN/backup.key.pub" "$GOLDEN/backup.age"`)
	script(goldenBackupTests)
	i := scheduleQuery(contents.State) // the second backup of orders has also backed up the cluster
	contents.State[i].Output = parseOutput(manager.MustMuster(contents.State[i].Args...))
	awaitPage(t, c, goldenPage{URL: "http://node1:8118", Body: "content that failed"})

	worker.Stop()
	manager.Stop()
	for _, n := range c.Nodes {
		n.Kill()
		story.MustRunAtRepoRoot(t, `tar --create --gzip --sparse --xattrs --numeric-owner --file "$1" -C "$2" .`, filepath.Join(out, n.Name+".tar.gz"), n.StateDir())
	}
	story.MustRunAtRepoRoot(t, `tar --create --gzip --numeric-owner --file "$1" -C "$2" backups`, filepath.Join(out, goldenRepositories), c.Dir)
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

// goldenShell starts the servers that goldenObjects needs, and returns a function that runs a script on the manager.
func goldenShell(t *testing.T, c *fleet.Fleet, bin, out string) func(script string) {
	t.Helper()
	manager, worker, work := c.Nodes[0], c.Nodes[1], t.TempDir()
	addr := netip.AddrPortFrom(worker.Addr, 8443).String()
	listener, err := worker.Listen(t.Context(), addr)
	if err != nil {
		t.Fatal(err)
	}
	provider := logintest.New(t, listener, addr)
	t.Cleanup(provider.Close)
	ca := pebble.Start(t, c, needs.Cached(t, "pebble/pebble"), 90*24*time.Hour, map[string]netip.Addr{"acme.test.": manager.Addr})
	close(ca.Resume)
	site, err := fleet.SelfSigned("secret.test", ca.Roots)
	if err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string][]byte{"provider.pem": provider.CA, "site.pem": site} {
		if err := os.WriteFile(filepath.Join(work, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	ciKey := filepath.Join(out, goldenIssuerKey)
	story.MustRunAtRepoRoot(t, `openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj /CN=ci \
		-addext "subjectAltName=IP:$2" -keyout "$1" -out "$1"`, ciKey, c.Clients[0].Addr.String())
	ci := serveGoldenIssuer(t, c, ciKey)
	env := append(os.Environ(), "PATH="+bin+":"+needs.Cached(t, "kube-clients/bin")+":"+os.Getenv("PATH"), "HOME="+t.TempDir(),
		"MUSTER_HOST=unix://"+manager.Socket(), "GOLDEN="+out, "STATE_DIR="+manager.StateDir(),
		"BACKUPS="+filepath.Join(c.Dir, "backups"), "CLIENT="+c.Clients[0].Addr.String(), "RECEIVER=http://"+goldenReceiver(c)+goldenHook,
		"ISSUER="+provider.Issuer, "CLIENT_ID="+logintest.ClientID,
		"CI_ISSUER="+ci.url, "CI_KEY="+ciKey, "CI_TOKEN="+ci.tokenFile(t, manager, "main", time.Now()),
		"REGISTRY="+goldenRegistry(c), "USERNAME="+localregistry.User, "PASSWORD="+localregistry.Password,
		"ACME=https://"+ca.Host.Addr.String()+":14001/dir", "ACME_CA="+ca.Path("server.pem"),
		"KUBECONFIG="+kubectl.New(t, manager).Config, "MANIFESTS="+filepath.Join(checkout.Dir(), "integration/internal/golden/testdata/golden.yaml"))
	return func(script string) {
		t.Helper()
		cmd := manager.Command(t.Context(), "bash", "-euxo", "pipefail", "-c", script)
		cmd.Dir, cmd.Env = work, env
		if r, err := manager.Run(cmd); err != nil || r.Exit != 0 {
			t.Fatalf("%v\n%s%s", err, r.Stdout, r.Stderr)
		}
	}
}

// goldenImage returns an archive of the image server:1.
func goldenImage(t *testing.T) string {
	t.Helper()
	binary := filepath.Join(t.TempDir(), "server")
	story.MustRunAtRepoRoot(t, `gcc -Os -s -static -nostdlib -fno-stack-protector -Wl,-z,noseparate-code -o "$1" integration/internal/golden/testdata/golden-server.c`, binary)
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
