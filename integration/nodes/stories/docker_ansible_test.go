package stories

import (
	"os/exec"
	"regexp"
	"testing"

	"github.com/muster/muster/integration/needs"
)

// python is the interpreter that has Debian's packages. The first interpreter in PATH may be a different installation.
const python = "/usr/bin/python3"

func needsPython(t *testing.T, modules string) {
	t.Helper()
	if exec.CommandContext(t.Context(), python, "-c", "import "+modules).Run() != nil {
		needs.Missing(t, "needs the Python modules %s: run make setup-tests", modules)
	}
}

// TestAnsible: the modules of community.docker form a cluster and deploy to it, and a
// second run finds nothing to change.
func TestAnsible(t *testing.T) {
	t.Parallel()
	needs.Programs(t, "ansible-playbook")
	needsPython(t, "docker, jsondiff")
	collections := needs.Cached(t, "ansible")
	rack := newDockerRack(t)
	rack.Start()
	ansible := rack.client.With("ANSIBLE_COLLECTIONS_PATH="+collections, "ANSIBLE_COLLECTIONS_SCAN_SYS_PATH=false")
	login(t, ansible.Dir, rack.registry)
	play := func(tags, recap string) {
		out := ansible.Run(t, "ansible-playbook", "--diff", "--tags", tags, "--inventory", dockerTestdata("inventory.yml"),
			recipe("ansible.yml"), dockerTestdata("deploy.yml"))
		if !regexp.MustCompile(recap).MatchString(out) {
			t.Fatalf("%s\nwant %s", out, recap)
		}
	}

	play("all", `node1 +: ok=7 +changed=7 .*\nnode2 +: ok=1 +changed=1 `)
	runScript(t, rack.client, `
		eventually prints 'shop_front 1/1,web 1/1' muster service ls --format '{{.Name}} {{.Replicas}}'
		prints node2 running web '{{.Node}}'
		prints 'red s3cret welcome' muster exec web.1 sh -c 'echo $COLOR $(cat /run/secrets/key) $(cat /page)'`)
	play("all,read", `node1 +: ok=13 +changed=0 .*\nnode2 +: ok=1 +changed=0 `)
	play("last", `node1 +: ok=3 +changed=3 `)
	runScript(t, rack.client, `eventually prints manager,manager muster node inspect --format '{{.Spec.Role}}' node1 node2`)
}
