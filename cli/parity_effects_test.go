package cli_test

import (
	"path/filepath"
	"strings"
	"testing"
)

// effects is the set of flags of "service create" and "service update" whose effect has a test. The
// tests in convert/edit only show that a setting reaches the spec.
type effects map[string]bool

// readEffects reads effects.tsv. Each line lists a file, a test in that file, and the flags that the
// test covers, without their -add and -rm suffixes.
func readEffects(t *testing.T) effects {
	t.Helper()
	e := make(effects)
	for line := range strings.Lines(readText(t, "testdata/parity/effects.tsv")) {
		words := strings.Fields(line)
		path, test := filepath.Join("..", words[0]), words[1]
		if !strings.Contains(readText(t, path), "\nfunc "+test+"(") {
			t.Errorf("effects.tsv: %s has no %s", words[0], test)
		}
		for _, flag := range words[2:] {
			e[flag] = true
		}
	}
	return e
}

// check requires effects.tsv to list a test for the flag's effect. The parameter "used" is the first test file that
// uses the flag. The requirement applies only if that file is in convert/edit.
func (e effects) check(t *testing.T, command, flag, used string) {
	t.Helper()
	if command != "service create" && command != "service update" {
		return
	}
	if !e[strings.TrimSuffix(strings.TrimSuffix(flag, "-add"), "-rm")] && strings.Contains(used, "convert/edit/") {
		t.Errorf("effects.tsv: name the test of the effect of muster %s --%s", command, flag)
	}
}
