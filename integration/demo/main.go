// Command demo runs a cluster of three nodes on one host. Each node is a network namespace with its
// own daemon, containerd and address. The demo creates a service, reaches its replicas through
// every node, kills a node and waits for its replica to be replaced.
package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/pack"
)

const (
	directory = "/var/lib/muster-demo"
	// replaceTimeout limits the wait for the lost node's replica to be replaced.
	replaceTimeout = 30 * time.Second
)

func main() {
	t := &runner{}
	if err := t.runSubcommand(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
}

func config() nodes.Config { return nodes.Config{Nodes: 3, Number: 0, Dir: directory, Keep: true} }

// runSubcommand runs the subcommand given in args.
func (t *runner) runSubcommand(args []string) (err error) {
	defer t.finish(&err)
	switch {
	case len(args) == 1 && args[0] == "up":
		return t.up()
	case len(args) == 1 && args[0] == "down":
		return t.down()
	case len(args) == 2 && nodeOperations[args[0]] != nil:
		return t.operate(args[1], nodeOperations[args[0]])
	}
	return errors.New("usage: demo up|down, or demo start|stop|kill NODE")
}

// nodeOperations are the operations on a node of a running demo.
var nodeOperations = map[string]func(*nodes.Node){"start": (*nodes.Node).Start, "stop": (*nodes.Node).Stop, "kill": (*nodes.Node).Kill}

func (t *runner) operate(name string, do func(*nodes.Node)) error {
	rack, err := nodes.Attach(t, config())
	if errors.Is(err, fs.ErrNotExist) {
		return errors.New(`no demo is running: "make demo" starts one`)
	}
	if err != nil {
		return err
	}
	i := slices.IndexFunc(rack.Nodes, func(n *nodes.Node) bool { return n.Name == name })
	if i < 0 {
		return fmt.Errorf("no node %q: use node1 to node%d", name, len(rack.Nodes))
	}
	do(rack.Nodes[i])
	return nil
}

func (t *runner) down() error {
	rack, err := nodes.Attach(t, config())
	if errors.Is(err, fs.ErrNotExist) {
		fmt.Println("No demo is running.")
		return nil
	}
	if err != nil {
		return err
	}
	if err := rack.Close(); err != nil {
		return err
	}
	fmt.Println("Removed the demo's namespaces, processes, mounts, rules and directories.")
	return nil
}

func (t *runner) up() error {
	if rack, err := nodes.Attach(t, config()); err == nil {
		t.printHeading("Removing an earlier demo.")
		if err := rack.Close(); err != nil {
			return err
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	t.printHeading("Building an nginx image from this distribution's packages.")
	image, err := pack.Debian(context.Background(), pack.DefaultCache(), pack.Nginx("nginx:latest"))
	if err != nil {
		return err
	}
	t.printHeading("Starting three nodes: network namespaces with a daemon and a containerd each.")
	rack := nodes.Build(t, config())
	rack.Start()
	t.bootstrap(rack)
	t.serve(rack, image)
	t.killLastNode(rack)
	t.printNextSteps(rack)
	return nil
}

// bootstrap bootstraps a cluster in which all three nodes are managers.
func (t *runner) bootstrap(rack *nodes.Rack) {
	first := rack.Nodes[0]
	t.run(first, "swarm", "init", "--advertise-addr", first.Addr.String())
	token := strings.TrimSpace(first.MustMuster("swarm", "join-token", "-q", "manager"))
	for _, n := range rack.Nodes[1:] {
		t.run(n, "swarm", "join", "--token", token, "--advertise-addr", n.Addr.String(), first.Addr.String()+":2377")
	}
	rack.Eventually("all nodes to be ready", replaceTimeout, func() error {
		if out := first.MustMuster("node", "ls", "--format", "{{.Status}}"); strings.Count(out, "Ready") != len(rack.Nodes) {
			return fmt.Errorf("node states: %s", strings.Join(strings.Fields(out), ", "))
		}
		return nil
	})
	t.run(first, "node", "ls")
}

// serve creates the service and sends requests to it through every node.
func (t *runner) serve(rack *nodes.Rack, image string) {
	first := rack.Nodes[0]
	t.printHeading("The image is loaded on one node; the other nodes fetch it from there.")
	t.run(first, "image", "load", "-i", image)
	t.run(first, "service", "create", "--replicas", "3", "--name", "web-server", "-p", "8111:80", "nginx:latest")
	t.run(first, "service", "ps", "web-server")
	t.sendRequests(rack, rack.Nodes)
}

// sendRequests sends requests through the nodes and prints which replica responded and which client address
// it saw.
func (t *runner) sendRequests(rack *nodes.Rack, through []*nodes.Node) {
	client := rack.Clients[0]
	t.printHeading(fmt.Sprintf("Requests from a client at %s. Each response shows the replica and the source address it saw:", client.Addr))
	seen := make(map[string]bool)
	for _, n := range through {
		for range 3 {
			url := fmt.Sprintf("http://%s:8111/whoami", n.Addr)
			resp, err := client.Get(url)
			if err != nil {
				t.Fatalf("%s: %v", url, err)
			}
			replica, saw, _ := strings.Cut(resp, " ")
			fmt.Printf("  curl %-32s → replica %s saw %s\n", url, replica, saw)
			seen[replica] = true
			if saw != client.Addr.String() {
				t.Fatalf("the replica saw %s, not the client %s", saw, client.Addr)
			}
		}
	}
	if len(seen) != 3 {
		t.Fatalf("%d replicas responded, want 3", len(seen))
	}
	fmt.Println("  All three replicas responded.")
}

// killLastNode powers off the last node and waits for its replica to run on another node.
func (t *runner) killLastNode(rack *nodes.Rack) {
	last := rack.Nodes[len(rack.Nodes)-1]
	rest := rack.Nodes[:len(rack.Nodes)-1]
	t.printHeading("Powering off " + last.Name + ".")
	start := time.Now()
	last.Kill()
	rack.Eventually("three replicas on the other nodes", replaceTimeout, func() error {
		out := rest[0].MustMuster("service", "ps", "--filter", "desired-state=running", "--format", "{{.Node}} {{.CurrentState}}", "web-server")
		lines := slices.Collect(strings.Lines(out))
		up := slices.DeleteFunc(slices.Clone(lines), func(l string) bool {
			return strings.HasPrefix(l, last.Name+" ") || !strings.Contains(l, " Running")
		})
		if len(up) != 3 {
			return fmt.Errorf("the tasks are:\n%s", out)
		}
		return nil
	})
	fmt.Printf("  Three replicas are running again after %.1f s.\n", time.Since(start).Seconds())
	t.run(rest[0], "node", "ls")
	t.run(rest[0], "service", "ps", "web-server")
	t.sendRequests(rack, rest)
}

func (t *runner) printNextSteps(rack *nodes.Rack) {
	first := rack.Nodes[0]
	fmt.Printf(`
The cluster is still running. Explore it as root:
  muster() { nsenter --net=%s env MUSTER_HOST=unix://%s bin/muster "$@"; }
  muster service ls
  muster swarm join-token worker   # the join command for another node
  nsenter --net=%s curl http://%s:8111/whoami
  go run ./integration/demo start node3   # power it on again; "stop" stops a daemon, "kill" cuts the power
  # For the other nodes, replace n1 with n2 or n3.
Stop it with:
  make demo-down
`, first.Path(), first.Socket(), rack.Clients[0].Path(), first.Addr)
}
