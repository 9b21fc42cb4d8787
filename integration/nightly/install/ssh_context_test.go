package install

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/servers"
)

// TestSSHContextOutlivesItsFirstHost uses three contexts: "lab" has created the cluster, "team" follows its managers, and
// "one" names a single host.
func TestSSHContextOutlivesItsFirstHost(t *testing.T) {
	t.Parallel()
	s := servers.Boot(t, 3)
	from := " --from " + servers.Pack(t, filepath.Join(needs.Runtime(t, "muster"), "muster"), "PACKAGES=", "GZIP_LEVEL=1") + " "
	s.Must("muster swarm init --context-name lab" + from + "root@$N1")
	s.Must(`for name in team one; do muster context create --endpoint ssh://root@$N1 $name; done
		muster context update --refresh-endpoints team`)
	s.Must("muster node add --role manager"+from+"root@$N2; muster node add"+from+"admin@$N3; muster node promote node3", sudoPassword)
	second, third := "ssh://root@"+s.Nodes[1].Addr.String(), "ssh://admin@"+s.Nodes[2].Addr.String()+"?sudo"
	for _, name := range []string{"lab", "team"} {
		story.WantOutput(t, s.Must("muster --context "+name+" node ls -q; muster context inspect "+name), second, third)
	}
	s.Must("muster --context one node ls; ! muster context inspect one | grep $N2")

	s.On(s.Nodes[0], "muster swarm leave --force")
	story.WantOutput(t, s.Must("muster node ls"), "node3", "using "+second, "is no longer in the cluster of context lab")

	s.Nodes[0].Kill()
	for _, name := range []string{"lab", "team"} {
		s.Eventually("context "+name+" to work", fleet.Converge, func() error {
			if r := s.Run("muster --context " + name + " node ls"); r.Exit != 0 {
				return fmt.Errorf("%+v", r)
			}
			return nil
		})
	}
	story.FailsWith(t, s.Run("muster --context one node ls"), "-H ssh://USER@OTHER-MANAGER")
	story.FailsWith(t, s.Run("muster swarm leave --force"), "cannot reach the muster daemon at ssh://root@"+s.Nodes[0].Addr.String())
	s.On(s.Nodes[1], "systemctl stop muster")
	story.WantOutput(t, s.Must("muster version", sudoPassword), "using "+third)
}
