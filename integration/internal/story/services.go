package story

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// LoadSlowServer loads the slow server's image, by default on all nodes.
func LoadSlowServer(t *testing.T, c *fleet.Fleet, to ...*nodes.Node) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	path, err := pack.Program(ctx, pack.DefaultCache(), "slow:latest", "./integration/slowserver")
	if err != nil {
		t.Fatal(err)
	}
	c.LoadFile(path, to...)
}

// RespondsEverywhere returns an error unless n replicas respond through every node, both to an
// external client and to the node itself. The replicas must see the external client's address.
func RespondsEverywhere(c *fleet.Fleet, through []*nodes.Node, port, n int) error {
	client := c.Clients[0]
	for _, node := range through {
		for _, via := range []struct {
			from *nodes.Namespace
			host string
			seen string
		}{
			{&client.Namespace, node.Addr.String(), client.Addr.String()},
			{&node.Namespace, node.Addr.String(), node.Addr.String()},
			{&node.Namespace, "127.0.0.1", ""},
			{&node.Namespace, "localhost", ""},
		} {
			url := fmt.Sprintf("http://%s:%d/whoami", via.host, port)
			responses, err := fleet.Ask(via.from, url, 3*n)
			if err != nil {
				return fmt.Errorf("%s from %s: %w", url, via.from.Name, err)
			}
			if got := fleet.Replicas(responses); got != n {
				return fmt.Errorf("%s from %s: %d replicas responded, want %d: %v", url, via.from.Name, got, n, responses)
			}
			for _, a := range responses {
				if via.seen != "" && a.Client != via.seen {
					return fmt.Errorf("%s from %s: a replica saw the client address %s, want %s", url, via.from.Name, a.Client, via.seen)
				}
			}
		}
	}
	return nil
}

// Addresses returns the VIPs of a service.
func Addresses(c *fleet.Fleet, service string) []string {
	out := c.Nodes[0].MustMuster("service", "inspect", "--format",
		"{{range .Endpoint.VirtualIPs}}{{.Addr}} {{end}}", service)
	var list []string
	for address := range strings.FieldsSeq(out) {
		ip, _, _ := strings.Cut(address, "/")
		list = append(list, ip)
	}
	return list
}

// LookUp resolves a name from a task. It returns the addresses in order, or the response code if
// there are none.
func LookUp(n *nodes.Node, taskID, name string) (found string, err error) {
	addrs, rcode, err := fleet.LookUp(nodes.NamespaceOfTask(n, taskID), name)
	if len(addrs) == 0 {
		return rcode, err
	}
	return strings.Join(addrs, " "), err
}
