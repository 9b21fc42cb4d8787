package node

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/muster/muster/internal/errtext"
)

func TestFirewallCommandsOfAFailedJoinCanBePasted(t *testing.T) {
	const comment = "  # until the next reboot or reload"
	for _, commands := range [][]string{
		{"echo 7947" + comment, "echo 4789" + comment, "echo 7947" + comment},
		{"echo 7947", "for p in 4789; do echo $p; done"},
	} {
		_, line, _ := strings.Cut(errtext.Line(pathError("no traffic passes", commands)), "run: ")
		if out, err := exec.Command("sh", "-c", line).CombinedOutput(); err != nil || string(out) != "7947\n4789\n" {
			t.Errorf("%s\nprinted %q, %v", line, out, err)
		}
	}
}
