package bench

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/pack"
	"github.com/muster/muster/integration/releases"
)

const (
	appDockerfile = "FROM " + oldImage + "\nCOPY vendor /vendor\nCOPY index.html /usr/share/nginx/html/\n"
	appCompose    = `services: {web: {build: ., ports: ["8080:80"], deploy: {replicas: 3}}}`
)

// BenchmarkDeployBuild times "stack deploy --build" of three replicas on three nodes: the first deploy, and another
// after a one-line edit. The baseline is release 0.3.0, which does not sync layers to disk.
func BenchmarkDeployBuild(b *testing.B) {
	with := func(name, bin string) contender {
		c := startMusterWith(b, name, nodes.Config{Nodes: 3, Bin: bin})
		c.load(b, pack.Nginx(oldImage))
		return contender{name, func(measure stopwatch) {
			shell := c.shell(b)
			shell.Dir = writeApp(b)
			for _, phase := range []string{"first", "edit"} {
				writeFiles(b, shell.Dir, map[string]string{"index.html": phase})
				unix.Sync()
				measure(phase, func() { shell.Run(b, c.cli, "stack", "deploy", "--build", "-c", "compose.yaml", "app") })
				for _, host := range c.Nodes {
					if page, err := c.Clients[0].Get(fmt.Sprintf("http://%s:8080", host.Addr)); page != phase {
						b.Fatalf("%s of %s serves %q, want %q: %v", host.Name, name, page, phase, err)
					}
				}
			}
			shell.Run(b, c.cli, "stack", "rm", "app")
			awaitTeardown(b, c.Fleet)
		}}
	}
	compareCold(b, rounds, with("release", releases.Programs(b, "eb4b120e")), with("muster", binDir()))
}

// writeApp returns a new project directory. Its dependencies are the source of Go's standard library and tools, which
// has about 11,000 files. One more file is random, so that no cache has their layer.
func writeApp(b *testing.B) string {
	b.Helper()
	goroot, err := nodes.Output(b.Context(), "go", "env", "GOROOT")
	if err != nil {
		b.Fatal(err)
	}
	dir := b.TempDir()
	if err := os.CopyFS(filepath.Join(dir, "vendor"), os.DirFS(filepath.Join(strings.TrimSpace(goroot), "src"))); err != nil {
		b.Fatal(err)
	}
	writeFiles(b, dir, map[string]string{"Dockerfile": appDockerfile, "compose.yaml": appCompose, "vendor/id": rand.Text()})
	return dir
}
