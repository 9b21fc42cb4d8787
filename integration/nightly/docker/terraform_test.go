package docker

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/pack"
)

// TestTerraform runs the configuration and the commands of the integrations guide with OpenTofu. After each apply, the
// plan is empty, the service serves the new release, and the volume keeps its data.
func TestTerraform(t *testing.T) {
	t.Parallel()
	w := story.Workflow{T: t, Dir: t.TempDir(), Bin: needs.Runtime(t, "muster-container") + ":" + needs.Cached(t, "opentofu/bin")}
	prelude := "set -e\nexec 2>&1\nexport TF_CLI_ARGS=-no-color TF_CLI_CONFIG_FILE=" + mirrorProvider(t) + "\n"
	w.Node = story.Guide{Manager: true, Images: []pack.Image{pack.Nginx("nginx:1.28")}}.Start(t, w.Dir).Nodes[0]

	var checked []string
	for _, b := range story.BlocksOf(t, "guides/integrations.md", "TestTerraform") {
		if b.File != "" {
			b.Write(t, w.Dir)
		}
		for _, e := range b.Commands {
			line := strings.ReplaceAll(e.Command, "/run/muster", w.Node.RunDir())
			r := w.Run(prelude + line)
			e.Check(t, r.Exit, r.Stdout)
			if strings.HasPrefix(line, "export ") {
				prelude += line + "\n"
			}
			if check, ok := terraformChecks[line]; ok {
				w.Must(prelude + "set -x\n" + check)
				checked = append(checked, line)
			}
		}
	}
	if len(checked) != len(terraformChecks) {
		t.Errorf("the guide has only the commands %q, want all of terraformChecks", checked)
	}
}

// terraformChecks has the script that must succeed after a command of the guide.
var terraformChecks = map[string]string{
	"tofu apply -auto-approve": `
		tofu plan -detailed-exitcode
		test "$(muster exec shell-1 busybox wget -qO- shop)" = 1
		muster service ps -q shop >first-task
		muster exec shop sh -c 'cat /run/secrets/key >/data/kept'`,
	"tofu apply -auto-approve -var release=2": `
		tofu plan -detailed-exitcode -var release=2
		test "$(muster exec shell-2 busybox wget -qO- shop)" = 2
		muster service ps -q shop | grep -f first-task # the service was updated, not replaced
		test "$(muster config ls --format {{.Name}})" = page-2
		test "$(muster exec shop cat /data/kept)" = s3cret`,
	"tofu destroy -auto-approve": `
		for kind in service container volume secret config; do muster $kind ls -q; done >left
		muster network ls -q --filter name=shop >>left
		muster ps -aq >>left
		diff /dev/null left
		test -z "$(muster run --rm -v data:/data nginx:1.28 ls /data)"`,
}

// mirrorProvider returns an OpenTofu configuration file that installs providers only from a local mirror. conda-forge's
// package has the Docker provider under another address than the registry, so the mirror links to it.
func mirrorProvider(t *testing.T) string {
	t.Helper()
	packaged := needs.Cached(t, "opentofu/plugins/registry.terraform.io/hashicorp/docker/4.2.0/linux_"+runtime.GOARCH)
	mirror := t.TempDir()
	version := filepath.Join(mirror, "registry.opentofu.org/kreuzwerker/docker/4.2.0")
	config := filepath.Join(t.TempDir(), "tofurc")
	if err := errors.Join(
		os.MkdirAll(version, 0o755),
		os.Symlink(packaged, filepath.Join(version, filepath.Base(packaged))),
		os.WriteFile(config, fmt.Appendf(nil, "provider_installation {\n  filesystem_mirror { path = %q }\n}\n", mirror), 0o600),
	); err != nil {
		t.Fatal(err)
	}
	return config
}
