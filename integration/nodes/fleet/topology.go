package fleet

import (
	"fmt"
	"io"
	"net/netip"
	"strconv"
	"strings"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/pack"
)

const (
	// TopologyService runs on every node and publishes TopologyPort. /name is the name of the task's node.
	TopologyService = "topology"
	// TopologyPort is the published port of TopologyService.
	TopologyPort = 8142

	downloadSize = 20 << 20
)

// DeployTopology creates TopologyService in an encrypted network, unless it exists, and waits for its tasks.
func (f *Fleet) DeployTopology() {
	f.t.Helper()
	if first := f.Nodes[0]; first.Muster("service", "inspect", TopologyService).Exit != 0 {
		f.Load(pack.Busybox("busybox:latest"))
		first.MustMuster("network", "create", "--driver", "overlay", "--opt", "encrypted", "sealed")
		first.MustMuster("service", "create", "--detach", "--name", TopologyService, "--mode", "global", "--init", "--network", "sealed",
			"--publish", fmt.Sprintf("%d:80", TopologyPort), "--env", "NODE={{.Node.Hostname}}", "busybox", "sh", "-c",
			fmt.Sprintf("mkdir -p /www; cd /www; echo $NODE | tee name; truncate -s %d big; exec httpd -f", downloadSize))
	}
	f.AwaitRunning(TopologyService, len(f.Nodes))
}

// CheckTopology checks that a published service, an encrypted network, a 20 MB download and exec work between the first
// node, which must be a manager, and each node of the rack. It can be repeated. The client connects to the given
// addresses, by default to the first node's Addr.
func (f *Fleet) CheckTopology(entries ...netip.Addr) {
	f.t.Helper()
	f.DeployTopology()
	first := f.Nodes[0]
	if len(entries) == 0 {
		entries = append(entries, first.Addr)
	}
	for _, entry := range entries {
		url := "http://" + netip.AddrPortFrom(entry, TopologyPort).String()
		f.Eventually("every task to serve "+url, Converge, func() error { return f.reachAll(url + "/name") })
		for range f.Nodes { // round robin selects each task once
			f.Eventually("a download from "+url, Converge, func() error { return download(f.Clients[0], url+"/big") })
		}
	}
	tasks := f.TopologyTasks()
	hub := strings.Fields(first.MustMuster("exec", tasks[first.Name], "ip", "-o", "-4", "addr", "show", "eth0"))[3]
	script := fmt.Sprintf("timeout 60 wget -qO- http://%s/big | wc -c", netip.MustParsePrefix(hub).Addr())
	for _, n := range f.Nodes[1:] {
		f.Eventually("exec and an encrypted download on "+n.Name, Converge, func() error {
			if res := first.Muster("exec", tasks[n.Name], "sh", "-c", script); strings.TrimSpace(res.Stdout) != strconv.Itoa(downloadSize) {
				return fmt.Errorf("%+v", res)
			}
			return nil
		})
	}
}

// TopologyTasks returns the IDs of TopologyService's tasks by node name.
func (f *Fleet) TopologyTasks() map[string]string {
	f.t.Helper()
	ids := make(map[string]string)
	for _, t := range f.Running(f.Nodes[0], TopologyService) {
		ids[t.Node] = t.ID
	}
	return ids
}

// reachAll requires consecutive requests to succeed and to reach every node.
func (f *Fleet) reachAll(url string) error {
	seen := make(map[string]bool)
	for range 2 * len(f.Nodes) {
		name, err := f.Clients[0].Get(url)
		if err != nil {
			return err
		}
		seen[name] = true
	}
	if len(seen) != len(f.Nodes) {
		return fmt.Errorf("only these nodes responded: %v", seen)
	}
	return nil
}

func download(from *nodes.Client, url string) error {
	client := from.HTTP(false)
	client.Timeout = Converge / 2
	resp, err := client.Get(url)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	n, err := io.Copy(io.Discard, resp.Body)
	if err == nil && n != downloadSize {
		return fmt.Errorf("%s: %d bytes, want %d", resp.Status, n, downloadSize)
	}
	return err
}
