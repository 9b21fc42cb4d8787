package docker

import (
	"cmp"
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/muster/muster/integration/dockercli"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

//go:embed testdata/rotation.tf
var rotationConfig []byte

const (
	// asRoot and asDeployer select the Engine API's user. The muster command always runs as root.
	asRoot = `
		export DOCKER_HOST="unix://$RUN/docker.sock"
		export TF_VAR_image="$(docker image inspect -f '{{index .RepoDigests 0}}' busybox:latest)"`
	asDeployer = asRoot + `
		muster user create --role "deployer,stack=$STACK" "$STACK"
		muster user cert "$STACK" certs
		cp "$SERVER_CERT" certs/ca.pem
		export DOCKER_HOST=tcp://localhost:2376 DOCKER_CERT_PATH="$PWD/certs" DOCKER_TLS_VERIFY=1`

	rotateAndDestroy = `
		export TF_VAR_stack="$STACK"
		tofu init
		for release in 0 1 2 3; do
			export TF_VAR_release=$release
			tofu apply -auto-approve
			tofu plan -detailed-exitcode
			test "$(docker secret ls --filter "name=${STACK}_" --format {{.Name}})" = "${STACK}_key-$release"
			test "$(docker config ls --filter "name=${STACK}_" --format {{.Name}})" = "${STACK}_page-$release"
		done
		muster service wait -q "${STACK}_web"
		test "$(muster exec "${STACK}_web" cat /run/secrets/key /page)" = "key-3 page-3"
		tofu destroy -auto-approve`

	deployAndRemove = `
		echo s3cret >key
		cat >stack.yaml <<-EOF
			services: {web: {image: "busybox:latest", command: sleep 9999, stop_grace_period: 5s, secrets: [key], configs: [page]}}
			secrets: {key: {file: key}}
			configs: {page: {file: key}}
		EOF
		for attempt in 1 2; do
			docker stack deploy --detach=false --resolve-image never -c stack.yaml "$STACK"
			docker stack rm "$STACK"
		done`

	expectNothingLeft = `
		for kind in service secret config network stack; do muster $kind ls --format {{.Name}}; done >left
		muster ps --format {{.Names}} >>left
		if grep "^$STACK" left; then exit 1; fi`
)

// TestRemovalsByDockerClients rotates a secret and a config three times with OpenTofu, and removes a stack with the docker
// command. Each case has its own stack.
func TestRemovalsByDockerClients(t *testing.T) {
	t.Parallel()
	bin := needs.Runtime(t, "muster-container") + ":" + needs.Cached(t, "opentofu/bin") + ":" + filepath.Dir(dockercli.Program(t))
	serverCert := filepath.Join(t.TempDir(), "server.pem")
	pair, err := fleet.SelfSignedBetween("localhost", time.Now(), time.Now().Add(time.Hour))
	if err := cmp.Or(err, os.WriteFile(serverCert, pair, 0o600)); err != nil {
		t.Fatal(err)
	}
	c := fleet.Start(t, 1, 1, "--docker-addr", ":2376", "--docker-cert", serverCert, "--docker-key", serverCert)
	c.Load(pack.Busybox("busybox:latest"))
	prelude := fmt.Sprintf("exec 2>&1\nset -ex\nRUN=%s SERVER_CERT=%s\nexport TF_CLI_ARGS=-no-color TF_CLI_CONFIG_FILE=%s\n",
		c.Nodes[0].RunDir(), serverCert, mirrorProvider(t))

	for _, tt := range []struct {
		stack, user, script string
		converge            bool
	}{
		{"root-detached", asRoot, rotateAndDestroy, false},
		{"root-converged", asRoot, rotateAndDestroy, true},
		{"scoped-detached", asDeployer, rotateAndDestroy, false},
		{"scoped-converged", asDeployer, rotateAndDestroy, true},
		{"scoped-stack", asDeployer, deployAndRemove, false},
	} {
		t.Run(tt.stack, func(t *testing.T) {
			t.Parallel()
			w := story.Workflow{T: t, Node: c.Nodes[0], Dir: t.TempDir(), Bin: bin}
			if err := os.WriteFile(filepath.Join(w.Dir, "main.tf"), rotationConfig, 0o600); err != nil {
				t.Fatal(err)
			}
			w.Must(prelude + fmt.Sprintf("export STACK=%s TF_VAR_converge=%t\n", tt.stack, tt.converge) + tt.user + tt.script + expectNothingLeft)
		})
	}
}
