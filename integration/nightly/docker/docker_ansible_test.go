package docker

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/internal/dockerrack"
	"github.com/muster/muster/integration/internal/localregistry"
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
	rack := dockerrack.New(t)
	rack.Start()
	ansible := rack.Client.With("ANSIBLE_COLLECTIONS_PATH="+collections, "ANSIBLE_COLLECTIONS_SCAN_SYS_PATH=false")
	localregistry.Login(t, ansible.Dir, rack.Registry)
	play := func(tags, recap string) {
		out := ansible.Run(t, "ansible-playbook", "--diff", "--tags", tags, "--inventory", dockerrack.Testdata("inventory.yml"),
			recipe("ansible.yml"), dockerrack.Testdata("deploy.yml"))
		if !regexp.MustCompile(recap).MatchString(out) {
			t.Fatalf("%s\nwant %s", out, recap)
		}
	}

	play("all", `node1 +: ok=7 +changed=7 .*\nnode2 +: ok=1 +changed=1 `)
	dockerrack.RunScript(t, rack.Client, `
		eventually prints 'shop_front 1/1,web 1/1' muster service ls --format '{{.Name}} {{.Replicas}}'
		prints node2 running web '{{.Node}}'
		prints 'red s3cret welcome' muster exec web.1 sh -c 'echo $COLOR $(cat /run/secrets/key) $(cat /page)'`)
	play("all,read", `node1 +: ok=13 +changed=0 .*\nnode2 +: ok=1 +changed=0 `)
	play("last", `node1 +: ok=3 +changed=3 `)
	dockerrack.RunScript(t, rack.Client, `eventually prints manager,manager muster node inspect --format '{{.Spec.Role}}' node1 node2`)
}

// recipe is the path of a file that docs/guides/integrations.md refers to.
func recipe(name string) string { return filepath.Join(checkout.Dir(), "docs/clients", name) }
