package soak

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// churnChanges is the number of changes per churn. An hour's run makes more than a thousand.
const churnChanges = 150

// churn makes random changes without waiting for them, and kills the leader's daemon halfway.
// Afterward DNS and the kernels must match the state. Leaks are detected at the end of the soak.
func churn(s *soak, n *nodes.Node) {
	by := s.manager(n)
	for changes := range churnChanges {
		for tries := 1; !changeAnything(s, by, n); tries++ {
			if tries == churnChanges {
				s.t.Fatalf("%s rejected %d changes in a row", by.Name, tries)
			}
		}
		if changes == churnChanges/2 {
			leader := s.leader()
			leader.KillDaemon()
			leader.Start()
		}
	}
	by.MustMuster("node", "update", "--availability", "active", n.Name)
	s.awaitRecovery()
	for service := range strings.FieldsSeq(by.MustMuster("service", "ls", "--filter", "label=churn", "--format", "{{.Name}}")) {
		s.Eventually("the name of "+service+" to resolve to its tasks", recoveryTimeout, func() error { return checkTaskDNS(s, by, service) })
		by.MustMuster("service", "rm", service)
	}
	s.Eventually("the networks to be removable", recoveryTimeout, func() error {
		by.MustMuster("network", "prune", "--force", "--filter", "label=churn")
		if left := by.MustMuster("network", "ls", "--quiet", "--filter", "label=churn"); left != "" {
			return errors.New(left)
		}
		return nil
	})
}

// changeAnything tries one random change and reports whether it succeeded. Many changes fail, because their
// target object is missing or in use.
func changeAnything(s *soak, by, n *nodes.Node) bool {
	service, network := fmt.Sprint("churn", s.rand.IntN(3)), fmt.Sprint("churned", s.rand.IntN(3))
	commands := []string{
		"network create --label churn " + network,
		"network create --label churn --ipv6 " + network,
		"network rm " + network,
		"service create -d --label churn --name " + service + " --network back --network " + network +
			" --update-monitor 0s --update-failure-action continue --restart-delay 0s --stop-signal KILL busybox:latest sleep 3000000",
		"service update -d --network-add " + network + " " + service,
		"service update -d --network-rm " + network + " " + service,
		"service update -d --endpoint-mode " + []string{"vip", "dnsrr"}[s.rand.IntN(2)] + " " + service,
		fmt.Sprintf("service scale -d %s=%d", service, s.rand.IntN(4)),
		"service rm " + service,
		"node update --availability " + []string{"active", "drain"}[s.rand.IntN(2)] + " " + n.Name,
	}
	if s.rand.IntN(20) == 0 {
		s.signal(s.Nodes[s.rand.IntN(len(s.Nodes))], unix.SIGKILL, "sleep 3000000")
	}
	command := commands[s.rand.IntN(len(commands))]
	r := by.Muster(strings.Fields(command)...)
	if r.Exit != 0 && r.Exit != 1 {
		s.t.Fatalf("muster %s: exit %d: %s", command, r.Exit, r.Stderr)
	}
	return r.Exit == 0
}

// checkTaskDNS checks that a task resolves a service to the tasks that the managers list.
func checkTaskDNS(s *soak, by *nodes.Node, service string) error {
	want := strings.Fields(by.MustMuster("network", "inspect", "--verbose", "--format",
		fmt.Sprintf(`{{range (index .Services %q).Tasks}}{{println .EndpointIP}}{{end}}`, service), "back"))
	return s.fromLedger(func(from *nodes.Namespace) error {
		found, _, err := fleet.LookUp(from, "tasks."+service)
		slices.Sort(found)
		slices.Sort(want)
		if err == nil && !slices.Equal(found, want) {
			err = fmt.Errorf("the name resolves to %v, want %v", found, want)
		}
		return err
	})
}
