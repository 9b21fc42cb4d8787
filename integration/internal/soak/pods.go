package soak

import (
	"fmt"
	"time"

	"github.com/muster/muster/integration/nodes"
)

// interruptPod runs a job whose main container fetches the init container's output from the
// sidecar, and kills the node's daemon or containerd at a random point. The job must complete and
// leave no sidecar behind.
func interruptPod(s *soak, n *nodes.Node) {
	const shared = `image=busybox:latest,"mount=type=pod,source=www,target=/www",`
	by := s.manager(n)
	by.MustMuster("service", "create", "-d", "--name", "pod", "--mode", "replicated-job", "--constraint", "node.hostname=="+n.Name, "--restart-delay", "0s",
		"--init-container", shared+"name=setup,args=sh -c 'sleep 1; echo hello > /www/index.html'",
		"--sidecar", shared+"name=server,args=httpd -f -p 81 -h /www,stop-grace-period=1s,health-tcp=81,health-start-period=1m,health-start-interval=200ms",
		"busybox:latest", "sh", "-c", "sleep 1; wget -qO- http://127.0.0.1:81/ | grep hello")
	s.pause(0, 5*time.Second)
	if s.rand.IntN(2) == 0 {
		n.KillContainerd()
	} else {
		n.KillDaemon()
		n.Start()
	}
	by.MustMuster("service", "wait", "-q", "--timeout", recoveryTimeout.String(), "pod")
	s.Eventually("the sidecar to exit", recoveryTimeout, func() error {
		if left := s.PIDs("httpd -f -p 81")[n.Name]; len(left) > 0 {
			return fmt.Errorf("processes %v are still running", left)
		}
		return nil
	})
	by.MustMuster("service", "rm", "pod")
}
