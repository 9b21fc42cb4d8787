package findings

import (
	"testing"

	"github.com/muster/muster/integration/internal/dockerrack"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestCommandsPrintFindings drops forwarded packets on a host without a cluster. Each command that the firewall breaks
// prints the finding once, until the doctor's commands have run.
func TestCommandsPrintFindings(t *testing.T) {
	t.Parallel()
	rack := nodes.Build(t, nodes.Config{Nodes: 1})
	node := rack.Nodes[0]
	client := dockerrack.Client(t, node).With("TESTDATA="+dockerrack.Testdata(""), "NETNS="+node.Path())
	rack.Start()
	fleet.Of(rack, t).Load(pack.Busybox("busybox:latest"))
	for _, step := range []struct{ name, script string }{
		{"healthy", `
			printf 'FROM busybox\nRUN true\n' >Dockerfile
			echo 'services: {a: {image: busybox, command: "true"}}' >compose.yaml
			warns 0 muster create --name old busybox true
			muster node doctor`},
		{"run", `
			host nft 'add table inet host; add chain inet host fw { type filter hook forward priority 0; policy drop; }'
			warns 1 muster run -d --name web -p 8080:80 busybox sh -c 'echo web >/tmp/index.html; exec httpd -f -h /tmp'
			warns 1 docker create busybox true
			warns 0 muster create --network none busybox true`},
		{"start", `warns 1 muster start old`},
		{"info", `warns 1 muster info && warns 1 docker info`},
		{"build", `warns 1 muster build --progress plain .`},
		{"compose", `warns 1 muster compose -p app up && warns 1 muster compose -p app up`},
		{"init", `warns 1 muster swarm init`},
		{"remedy", `
			fails 'error ?forward-drop? since' muster node doctor
			fails '"Codes":?"forward-drop"?,' muster node doctor --format json
			muster node doctor --format '{{range .Commands}}{{println .}}{{end}}' | host sh -e
			muster node doctor
			warns 0 muster start old
			warns 0 muster info`},
	} {
		t.Run(step.name, func(t *testing.T) {
			dockerrack.RunScript(t, client, `
				host() { nsenter --net=$NETNS "$@"; }
				warns() { n=$1 && shift && "$@" >out 2>&1 && matches $n $(grep -cF '[forward-drop]' out) "$*" || { cat out >&2; exit 1; }; }
				`+step.script)
		})
	}
	if _, err := rack.Clients[0].Get("http://" + node.Addr.String() + ":8080/"); err != nil {
		t.Error(err)
	}
}
