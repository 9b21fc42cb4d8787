package main

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/muster/muster/integration/needs"
)

// repository describes a test repository with two releases and a stub of the compat tool. The stub
// fails if a file of the release is missing from the tree.
const repository = `
unset "${!GIT_@}"; export GIT_CONFIG_GLOBAL=/dev/null
commit() { git add -A; git -c user.name=a -c user.email=a@example.com commit -qm change; }
release() { echo "$(git rev-parse HEAD) 2" >>RELEASES; commit; }
check() { tools/compat/check true tools/files "${1:-all}"; }
mkdir -p "$1/origin/tools/"{compat,release}
cp check "$1/origin/tools/compat"; cp ../release/released "$1/origin/tools/release"
cd "$1/origin"; git init -q
printf '#!/bin/sh\nls $(ls "$1")\n' >tools/files; chmod +x tools/files
echo .cache >.gitignore; touch feature; commit; release
touch later; commit; release
`

func TestCheckScript(t *testing.T) {
	needs.Programs(t, "git")
	for script, want := range map[string]string{
		`check`:                                     "",
		`rm later; check`:                           "cannot access 'later'",
		`rm feature; commit; release; check`:        "cannot access 'feature'",
		`rm later; check newest`:                    "cannot access 'later'",
		`rm feature; commit; release; check newest`: "",
		`check some`:                                "usage",
		`rm feature; commit; : >RELEASES; release; check`:                      "a release cannot be withdrawn",
		`sed -i 's/$/ 1.0.0/' RELEASES; check`:                                 "",
		`sed -i 's/$/ 1.0.0/' RELEASES; commit; sed -i s/$/1/ RELEASES; check`: "a release cannot be withdrawn",
		`sed -i 's/ 2$/ 0/' RELEASES; check`:                                   "a release cannot be withdrawn",
		`git clone -q --depth 1 "file://$PWD" ../clone; cd ../clone; check`:    "git fetch --unshallow",
		`mkdir tarball; git archive HEAD | tar -xC tarball; cd tarball; check`: "is not a git repository",
	} {
		out, err := exec.Command("bash", "-ec", "export LC_ALL=C"+repository+script, "bash", t.TempDir()).CombinedOutput()
		if (err == nil) != (want == "") || !strings.Contains(string(out), want) {
			t.Errorf("%s: %v, want %q:\n%s", script, err, want, out)
		}
	}
}
