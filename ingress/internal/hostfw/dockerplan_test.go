package hostfw

import (
	"slices"
	"strings"
	"testing"
)

// FuzzPlanExemption checks that no listing makes the plan edit another program's rules, or open Docker's bridges.
func FuzzPlanExemption(f *testing.F) {
	const docker = `-P FORWARD DROP
-A FORWARD -o a -j DOCKER
-A DOCKER-BRIDGE -o b -j DOCKER
-A DOCKER-ISOLATION-STAGE-1 ! -s 172.18.0.0/16 -o c -j DROP
`
	f.Add("-A DOCKER-USER -j RETURN\n-A DOCKER-USER -j MUSTER-X")
	f.Add(`-A DOCKER-USER -m comment --comment "-j MUSTER-X" -j DROP`)
	f.Fuzz(func(t *testing.T, rules string) {
		edits := planExemption(strings.Split(docker+rules, "\n"), "MUSTER-X", []string{"mu0"}, nil)
		if slices.ContainsFunc(edits, func(e string) bool { return !strings.Contains(e, "MUSTER-X") }) {
			t.Errorf("foreign rules are edited: %q", edits)
		}
		for _, bridge := range []string{"a", "b", "c"} {
			if len(edits) > 0 && !slices.Contains(edits, "-A MUSTER-X -o "+bridge+" -j RETURN") {
				t.Errorf("bridge %s is open: %q", bridge, edits)
			}
		}
	})
}
