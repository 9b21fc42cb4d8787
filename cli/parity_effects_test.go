package cli_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// effects maps flags of "service create" and "service update" to a link to the test of the
// setting's effect. The tests in service/edit only show that it reaches the spec.
type effects map[string]string

// readEffects reads effects.tsv: a file, a test in it, and flags without -add and -rm.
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
			e[flag] = fmt.Sprintf("[%s](%s)", test, path)
		}
	}
	return e
}

// add returns the link to a flag's use, followed by the link to the test of its effect.
func (e effects) add(t *testing.T, command, flag, used string) string {
	t.Helper()
	if command != "service create" && command != "service update" {
		return used
	}
	if link := e[strings.TrimSuffix(strings.TrimSuffix(flag, "-add"), "-rm")]; link != "" {
		return used + ", " + link
	}
	if strings.Contains(used, "service/edit/") {
		t.Errorf("effects.tsv: name the test of what muster %s --%s does", command, flag)
	}
	return used
}
