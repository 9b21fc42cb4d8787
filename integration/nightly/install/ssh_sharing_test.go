package install

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/servers"
)

// inDesktopSession wraps a script of the laptop, so that it has the directory "run" as its runtime directory.
func inDesktopSession(script string) string {
	return `mkdir -p run; XDG_RUNTIME_DIR=/run/user/0 unshare --mount sh -ec '
		mount -t tmpfs tmpfs /run; mkdir -p /run/user/0; mount --bind run /run/user/0; ` + script + "'"
}

func TestCommandsShareOneLogin(t *testing.T) {
	t.Parallel()
	s := servers.Boot(t, 2)
	from := " --from " + servers.Pack(t, filepath.Join(needs.Runtime(t, "muster"), "muster"), "PACKAGES=", "GZIP_LEVEL=1") + " "
	s.Must(inDesktopSession("muster swarm init"+from+"admin@$N1; muster node add --role manager"+from+"root@$N2"), sudoPassword)
	awaitLogout := func() {
		t.Helper()
		s.Eventually("the shared login to end", fleet.Converge, func() error {
			if sockets := s.Must("ls run"); sockets != "" {
				return fmt.Errorf("the sockets are %s", sockets)
			}
			return nil
		})
	}
	logins := func(script string) int {
		t.Helper()
		awaitLogout()
		count := func() int { return strings.Count(s.On(s.Nodes[0], "cat /var/log/sshd"), "Accepted publickey") }
		before := count()
		s.Must(inDesktopSession(script), sudoPassword)
		return count() - before
	}
	const commands = "for i in 1 2 3 4 5 6 7; do muster node ls | grep node2; done"
	if n := logins(commands); n != 1 {
		t.Errorf("seven commands need %d logins", n)
	}
	logins(`for i in $(seq 12); do muster node ls >out$i & done; wait; for i in $(seq 12); do grep node2 out$i; done`)
	s.Must("echo ControlPath /run/user/0/own >ssh_config.test")
	if n := logins(commands); n != 7 {
		t.Errorf("with the user's own settings, seven commands need %d logins", n)
	}

	// The shared connection to a dead host must not prevent the use of the next host.
	s.Must(": >ssh_config.test")
	logins("muster version")
	s.Nodes[0].Kill()
	story.WantOutput(t, s.Must(inDesktopSession("muster version"), sudoPassword), "using ssh://root@"+s.Nodes[1].Addr.String())
	awaitLogout()
}
