package story

import (
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/pack"
)

// RecipeImage translates the Dockerfile in a directory of docs/recipes, because tests cannot pull its base image. The
// image is named ref. An instruction that has no translation fails the test.
func RecipeImage(t *testing.T, name, ref string) pack.Image {
	t.Helper()
	const (
		install = "RUN apt-get update && apt-get install --yes --no-install-recommends "
		cleanUp = " && rm -rf /var/lib/apt/lists/*"
	)
	image := pack.Image{
		Name: ref, Packages: []string{"dash", "coreutils", "libc-bin"},
		// Omit LLVM, which is half of the Postgres image. Postgres runs without its JIT if the plugin is a dangling link.
		// pack.Postgres has the accounts that the packages' installation scripts would create.
		Without: []string{"libllvm", "libz3", "perl", "locales"},
		Files:   append(pack.Postgres(ref).Files, pack.File{Path: "/usr/lib/postgresql/15/lib/llvmjit.so", Mode: fs.ModeSymlink, Content: "omitted"}),
	}
	for line := range strings.Lines(strings.ReplaceAll(Document(t, "recipes/"+name+"/Dockerfile"), "\\\n", "")) {
		line = strings.Join(strings.Fields(line), " ")
		instruction, argument, _ := strings.Cut(line, " ")
		switch {
		case line == "FROM debian:12-slim":
		case strings.HasPrefix(line, install) && strings.HasSuffix(line, cleanUp):
			image.Packages = append(image.Packages, strings.Fields(line[len(install):len(line)-len(cleanUp)])...)
		case line == "RUN install -d -o postgres -g postgres /data":
			image.Files = append(image.Files, pack.File{Path: "/data", Mode: fs.ModeDir | 0o755, UID: 900, GID: 900})
		case instruction == "ENV":
			image.Config.Env = append(image.Config.Env, argument)
		case instruction == "USER":
			image.Config.User = argument
		default:
			t.Fatalf("the Dockerfile of %s has an instruction that this test cannot translate: %s", name, line)
		}
	}
	return image
}

// ShopBase returns the base image of the recipe "shop". It already has the packages, because the nodes have no internet
// access.
func ShopBase() pack.Image {
	image := pack.Busybox("debian:12-slim")
	image.Packages = append(image.Packages, "postgresql-client")
	image.Without = []string{"perl", "libperl"}
	image.Files = append(image.Files,
		pack.File{Path: "/usr/local/bin/apt-get", Mode: 0o755, Content: "#!/bin/sh\n"},
		pack.File{Path: "/usr/local/bin/psql", Mode: 0o755, Content: "#!/bin/sh\nexec /usr/lib/postgresql/*/bin/psql \"$@\"\n"})
	return image
}

// PostgresWithClients returns an image that has psql and pg_isready in its PATH, as the official image does.
func PostgresWithClients(ref string) pack.Image {
	image := pack.Postgres(ref)
	image.Config.Env = append(image.Config.Env, "PGHOST=/tmp")
	for _, name := range []string{"psql", "pg_isready"} {
		script := "#!/bin/sh\nexec /usr/lib/postgresql/*/bin/" + name + ` "$@"` + "\n"
		image.Files = append(image.Files, pack.File{Path: "/usr/local/bin/" + name, Mode: 0o755, Content: script})
	}
	return image
}

// FollowRecipe runs the commands of a page that name the test, in a directory of docs/recipes, and returns the output
// of the last one. The nodes must already have the image. The replacements are pairs of old and new text.
func FollowRecipe(t *testing.T, node *nodes.Node, page, name string, replacements ...string) (output string) {
	t.Helper()
	w := Workflow{T: t, Node: node, Dir: filepath.Join(checkout.Dir(), "docs/recipes", name), Bin: needs.Runtime(t)}
	replacer := strings.NewReplacer(append(replacements, "--build", "--resolve-image never")...)
	for _, b := range BlocksOf(t, page, t.Name()) {
		for _, e := range b.Commands {
			r := w.Run("exec 2>&1\n" + replacer.Replace(e.Command))
			if r.Exit != 0 {
				t.Fatalf("%s: exit status %d\n%s", e.At, r.Exit, r.Stdout)
			}
			output = r.Stdout
		}
	}
	return output
}

// LogServicesOnFailure adds the tasks and the logs of the services to the output of a failed test.
func LogServicesOnFailure(t *testing.T, node *nodes.Node, services ...string) {
	t.Helper()
	t.Cleanup(func() {
		if !t.Failed() {
			return
		}
		for _, service := range services {
			logs := node.Muster("service", "logs", "--timestamps", "--tail", "100", service)
			t.Logf("%s%s%s", node.Muster("service", "ps", "--no-trunc", service).Stdout, logs.Stdout, logs.Stderr)
		}
	})
}
