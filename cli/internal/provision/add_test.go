package provision

import (
	"fmt"
	"strings"
	"testing"

	"github.com/muster/muster/internal/sshconn"
)

func TestTwoNamesOfOneHost(t *testing.T) {
	hosts := []*host{{facts: emptyHost("instance=other")}}
	for _, name := range []string{"m1", "alias"} {
		output, err := localShell(t).run(t.Context(), probeScript, "/missing.sock", "/missing")
		hosts = append(hosts, &host{target: sshconn.Target{Host: name}, facts: parseFacts(output), err: err})
	}
	rejectDuplicates(hosts)
	if got := fmt.Sprint(hosts[0].err, hosts[1].err, hosts[2].err); !strings.HasPrefix(got, "<nil> <nil> this is the same host as m1") {
		t.Errorf("the errors are %s", got)
	}
}
