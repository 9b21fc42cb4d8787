package rollouts

import (
	"testing"

	"github.com/muster/muster/integration/internal/dockerrack"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/kubectl"
	"github.com/muster/muster/integration/pack"
)

// buildFunctions are the shell functions of buildRows.
const buildFunctions = `
	export R=127.0.0.1:1 # no registry listens there
	second() { MUSTER_HOST=$SECOND muster "$@"; }
	kubectl() { nsenter --net=$NETNS $CLIENTS/kubectl --cache-dir=cache "$@"; }
	# make_image CLIENT NAME VERSION prints the digest.
	make_image() { echo $2 $3 >version && tar c version | $1 image import - $2; }
	# deploy STACK SERVICE IMAGE
	deploy() { echo "services: {$2: {image: '$3', deploy: {replicas: 0}}}" | muster stack deploy -d --prune -c - $1; }
	runs() { prints "*@$2" muster service inspect -f '{{.Spec.TaskTemplate.ContainerSpec.Image}}' $1; }
	prune() { muster system prune -af && muster image prune -af && docker image prune -af; }
`

var buildRows = []struct{ name, script string }{
	{"prune during a deploy", `
		deploy base base busybox
		cat >compose.yaml <<-'END'
		services:
		  fast: {image: $R/built-fast, build: {dockerfile_inline: "FROM busybox\nENV A=b"}, deploy: {replicas: 0}}
		  slow: {image: $R/built-slow, build: {dockerfile_inline: "FROM busybox\nRUN --network=none sleep 3"}, deploy: {replicas: 0}}
		END
		muster stack deploy -d --build built &
		eventually muster image inspect $R/built-fast >/dev/null
		prune
		wait $!
		muster stack rm built
		eventually muster rmi $R/built-fast`},
	{"a deploy's image is unpacked on first use", `
		mkdir lazy
		echo content >lazy/file
		printf 'FROM busybox\nCOPY file /\n' >lazy/Dockerfile
		echo "services: {web: {image: $R/lazy, build: lazy, deploy: {replicas: 0}}}" >compose.yaml
		BUILDKIT_PROGRESS=plain muster stack deploy -d --build lazy 2>progress
		grep -q 'naming to' progress
		fails '' grep 'unpacking to' progress
		prints '*: ok' muster image verify --node node1 $R/lazy
		prints '[1-9]*MB' muster image ls --format '{{.Size}}' $R/lazy
		muster image save $R/lazy | tar t manifest.json
		printf "FROM $R/lazy AS app\nFROM scratch\nCOPY --from=app /file /\n" | muster build -o copied -
		prints content cat copied/file
		prints content muster run --name lazy --network none $R/lazy cat /file
		muster rmi $(docker commit lazy)
		docker rm lazy
		muster stack rm lazy
		eventually muster rmi $R/lazy
		prints '*unpacking to*' sh -c 'muster build --progress plain -t $R/lazy lazy 2>&1'
		muster rmi $R/lazy`},
	{"stack rollback", `
		old=$(make_image muster $R/old:1 1)
		deploy s a $R/old:1
		deploy s b busybox
		prune
		fails 'service s_a (in an earlier revision of s)' muster rmi $R/old:1
		muster stack rollback -d s
		runs s_a $old`},
	{"a deploy leaves out an undone build, and that of another stack", `
		mkdir -p site && cd site
		printf 'FROM busybox\nCOPY version /\n' >Dockerfile
		echo secret >password.txt
		cat >compose.yaml <<-'END'
		services:
		  web: {image: $R/site, build: ., init: true, command: sleep 1000, network_mode: none, environment: {A: "${A:-}"}, secrets: [password]}
		secrets: {password: {file: password.txt}}
		END
		release() { echo $2 >version && muster stack deploy -q --build $1; }
		serves() { prints $2 muster stack exec -T --stack $1 web cat /version; }
		release site 1
		rm password.txt
		release site 2
		muster stack rollback -q site
		matches '*rolled back from the latest build*--update-images*' "$(A=1 muster stack deploy -q site 2>&1)" deploy
		serves site 1
		release site 2
		serves site 2

		echo secret >password.txt
		release staging 3
		matches '*another stack (staging)*--update-images*' "$(A=2 muster stack deploy -q site 2>&1)" deploy
		fails 'does not run the latest version' muster stack deploy -q --resolve-image always site
		serves site 2
		muster stack deploy -q --update-images site
		serves site 3
		muster stack rollback -q site
		muster tag $R/site $R/site
		muster stack deploy -q site
		serves site 3
		release staging 4
		muster build -q -t $R/site .
		muster stack deploy -q site
		serves site 4
		muster stack rm site staging`},
	{"rollout undo", `
		first=$(make_image muster $R/web 1)
		for kind in Deployment StatefulSet DaemonSet; do
			name=$(echo $kind | tr A-Z a-z)
			echo "---
			{apiVersion: apps/v1, kind: $kind, metadata: {name: $name}, spec: {selector: {matchLabels: {app: $name}}, template: {
			metadata: {labels: {app: $name}}, spec: {nodeSelector: {node: none}, containers: [{name: web, image: '$R/web'}]}}}}"
		done | tr -d '\t' >web.yaml
		all_run() { ids=$(muster stack services -q default) && test -n "$ids" && for id in $ids; do runs $id $1; done; }
		kubectl apply -f web.yaml
		rebuilt=$(make_image muster $R/web 2)
		kubectl rollout restart -f web.yaml
		all_run $rebuilt
		prune
		kubectl rollout undo -f web.yaml
		all_run $first
		make_image muster $R/web 3
		kubectl rollout undo --to-revision 2 -f web.yaml
		all_run $rebuilt`},
	{"superseded tag", `
		make_image muster $R/base 1
		make_image second $R/base 2
		create() { $1 create $R/base true 2>&1 >/dev/null; }
		eventually prints '*a later one was built*' create muster
		prints '' create second
		matches '*a later one was built*' "$(echo "FROM $R/base" | muster build --progress plain - 2>&1)" build`},
	{"removal of a manager", `
		first=$(make_image muster $R/app 1)
		rebuilt=$(make_image second $R/app 2)
		eventually muster image inspect $rebuilt >/dev/null
		deploy t a $R/app
		id=$(second node inspect -f '{{.ID}}' self)
		muster node demote $id
		eventually muster node rm --force $id
		deploy t a $R/app
		runs t_a $rebuilt
		muster tag $R/app $R/app
		deploy t a $R/app
		runs t_a $first
		muster rmi -f $rebuilt
		eventually fails 'no node has it' muster stack rollback --plan t
		fails 'no node has it' muster stack rollback t
		runs t_a $first`},
}

// TestBuildsAndRollbacks checks which build a name resolves to, and that pruning spares deploys and rollbacks.
func TestBuildsAndRollbacks(t *testing.T) {
	t.Parallel()
	needs.Runtime(t, "muster-builder", "muster-compose")
	c := fleet.Start(t, 2, 2, kubectl.Flag)
	node := c.Nodes[0]
	c.Load(pack.Busybox("busybox:latest"), node)
	client := dockerrack.Client(t, node).With("TESTDATA="+dockerrack.Testdata(""), "SECOND=unix://"+c.Nodes[1].Socket(), "NETNS="+node.Path(),
		"KUBECONFIG="+kubectl.New(t, node).Config, "CLIENTS="+needs.Cached(t, "kube-clients/bin"))
	for _, row := range buildRows {
		t.Run(row.name, func(t *testing.T) { dockerrack.RunScript(t, client, buildFunctions+row.script) })
	}
}
