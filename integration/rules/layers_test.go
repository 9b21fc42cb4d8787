package rules

import (
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

// layers lists, for each top-level directory, the other directories that its packages may import. A
// directory includes its subdirectories. Every directory may also import proto and internal. Tests are
// exempt.
//
// Changing these rules is a design decision; docs/concepts/architecture.md explains them.
var layers = map[string]string{
	"cmd":        "cli daemon gateway/docker/rest",       // muster-builder serves part of the Engine API
	"cli":        "gateway client convert tools/install", // the client installs muster on other hosts
	"daemon":     "gateway client convert manager standalone worker ingress dispatcher raftstore",
	"gateway":    "client convert dispatcher/mtls",
	"client":     "convert dispatcher/mtls dispatcher/rpcerror",
	"convert":    "",
	"manager":    "dispatcher raftstore",
	"standalone": "worker ingress",
	"worker":     "ingress dispatcher/agent",
	"dispatcher": "raftstore",
	"raftstore":  "",
	"ingress":    "",
	"proto":      "",
	"internal":   "",
}

// forbidden lists imports that are not allowed even though layers permits them. Each rule has a reason.
var forbidden = []struct{ from, imports, reason string }{
	{"ingress", "proto", "the data plane receives its desired state in its own types"},
	{"dispatcher/agent", "raftstore dispatcher/plan", "a worker has no replicated state"},
	{"manager/api", "manager/control manager/orchestrator manager/scheduler", "handlers and controllers interact only through the store"},
	{"manager/orchestrator", "manager/api", "handlers and controllers interact only through the store"},
	{"manager/scheduler", "manager/api", "handlers and controllers interact only through the store"},
	{"daemon", "manager/allocator manager/orchestrator", "the daemon assembles components, not their parts"},
}

// routeProxy is exempt from the rule that forbids proto in ingress. It receives routes and certificates in the managers'
// own messages, which the node passes on unchanged.
const routeProxy = "ingress/proxy"

// features are the directories of internal that hold the rules which several components share.
const features = "internal/api internal/dispatch internal/finding internal/host internal/image internal/kube internal/route " +
	"internal/task internal/volume"

// importError returns the reason why the package in dir may not import another package of this
// module, or "".
func importError(dir, imported string) string {
	for _, rule := range forbidden {
		if within(dir, rule.from) && within(imported, rule.imports) && !within(dir, routeProxy) {
			return rule.reason
		}
	}
	if path.Dir(dir) == "internal" && within(imported, "proto") && !within(dir, features) {
		return "only utilities are directly in internal; a rule belongs in internal/FEATURE/"
	}
	top, _, _ := strings.Cut(dir, "/")
	switch allowed, ok := layers[top]; {
	case top == "integration" || top == "tools" || strings.HasSuffix(dir, "test"):
	case strings.HasSuffix(imported, "test"):
		return "it is for tests"
	case !ok:
		return top + " has no rule in integration/rules/layers_test.go"
	case !within(imported, top+" proto internal "+allowed):
		return top + " may import only: " + strings.TrimSpace(allowed+" proto internal")
	}
	return ""
}

// within reports whether dir is one of the space-separated directories or below one.
func within(dir, parents string) bool {
	return slices.ContainsFunc(strings.Fields(parents), func(p string) bool { return dir == p || strings.HasPrefix(dir, p+"/") })
}

// compatProbe is also compiled against earlier releases, so it has to use the import paths of those releases.
const compatProbe = "tools/compat/probe/main.go"

// TestLayers checks the import rules, and that nothing imports the old path of a moved package.
func TestLayers(t *testing.T) {
	ours, moved := make(map[string]bool), make(map[string]bool)
	for _, pkg := range load(t) {
		ours[pkg.Dir], moved[pkg.Dir] = true, len(pkg.Files) == 1 && path.Base(pkg.Files[0].Path) == "deprecated.go"
	}
	for _, pkg := range load(t) {
		for _, file := range slices.Concat(pkg.Written(false), pkg.Written(true)) {
			for _, imported := range file.Imports {
				if moved[imported] && file.Path != compatProbe {
					t.Errorf("%s imports %s, which has moved", file.Path, imported)
				}
				if reason := importError(pkg.Dir, imported); reason != "" && ours[imported] && !file.Test {
					t.Errorf("%s may not import %s: %s", file.Path, imported, reason)
				}
			}
		}
	}
}

func TestImportError(t *testing.T) {
	for pair, allowed := range map[string]bool{
		"cli/service client":                       true,
		"client dispatcher/mtls":                   true,
		"manager/api/service raftstore/state":      true,
		"raftstore/storetest manager":              true,
		"gateway/docker cli/render":                false,
		"convert/compose client":                   false,
		"client dispatcher":                        false,
		"raftstore convert/docker":                 false,
		"manager/api/service manager/orchestrator": false,
		"manager raftstore/storetest":              false,
		"ingress/dns proto/spec":                   false,
		"ingress/proxy proto/dispatch/v1":          true,
		"ingress/proxy worker":                     false,
		"standalone worker/volumes":                true,
		"standalone raftstore/state":               false,
		"worker standalone":                        false,
		"internal/volume/group proto/spec":         true,
		"internal/volumegroup proto/spec":          false,
		"newdirectory proto":                       false,
	} {
		dir, imported, _ := strings.Cut(pair, " ")
		if reason := importError(dir, imported); (reason == "") != allowed {
			t.Errorf("%s imports %s: got %q, want allowed=%t", dir, imported, reason, allowed)
		}
	}
}

// TestArchitecturePage checks that the page links every top-level directory and every DESIGN.md.
func TestArchitecturePage(t *testing.T) {
	const page = "docs/concepts/architecture.md"
	text := pages(t)[page]
	for _, pkg := range load(t) {
		if top, _, _ := strings.Cut(pkg.Dir, "/"); !strings.Contains(text, "(../../"+top+")") {
			t.Errorf("%s does not link %s", page, top)
		}
		design := path.Join(pkg.Dir, "DESIGN.md")
		if _, err := os.Stat(path.Join(root, design)); err == nil && !strings.Contains(text, "../"+design) {
			t.Errorf("%s does not link %s", page, design)
		}
	}
}
