package provision

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/sshconn"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// probeLocally probes this host, without its ufw, rpm and systemd.
func probeLocally(t *testing.T, staging string) facts {
	t.Helper()
	output, err := localShell(t).run(t.Context(), "ufw() { :; }; rpm() { :; }; systemctl() { :; }\n"+withIptables(probeScript), "/missing.sock", staging)
	if err != nil {
		t.Fatal(err)
	}
	return parseFacts(output)
}

func TestTwoNamesOfOneHost(t *testing.T) {
	hosts := []*host{{facts: emptyHost("instance=other")}}
	for _, name := range []string{"m1", "alias"} {
		hosts = append(hosts, &host{target: sshconn.Target{Host: name}, facts: probeLocally(t, "/missing")})
	}
	rejectDuplicates(hosts)
	if got := fmt.Sprint(hosts[0].err, hosts[1].err, hosts[2].err); !strings.HasPrefix(got, "<nil> <nil> this is the same host as m1") {
		t.Errorf("the errors are %s", got)
	}
}

func TestSharedHostnameCausesAWarning(t *testing.T) {
	var stderr strings.Builder
	a := &adder{provisioner: &provisioner{env: &command.Env{Out: io.Discard, Err: &stderr}}}
	for i, id := range []string{"a", "a", "b"} {
		a.reportMember(&clusterpb.Node{Id: id, Description: &clusterpb.NodeDescription{Hostname: "debian"}}, "is already")
		if warned := strings.Contains(stderr.String(), `several nodes are named "debian"`); warned != (id == "b") {
			t.Errorf("after node %d, stderr is %q", i, stderr.String())
		}
	}
}
