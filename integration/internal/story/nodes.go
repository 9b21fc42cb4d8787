package story

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/client"
	"github.com/muster/muster/daemon/keystore"
	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	controlpb "github.com/muster/muster/proto/control/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/storage"
)

// LeaderOf returns the leader.
func LeaderOf(t *testing.T, c *fleet.Fleet) *nodes.Node {
	t.Helper()
	out := c.Nodes[0].MustMuster("node", "ls", "--format", "{{.Hostname}} {{.ManagerStatus}}")
	for line := range strings.Lines(out) {
		name, status, _ := strings.Cut(strings.TrimSpace(line), " ")
		if status != "Leader" {
			continue
		}
		for _, n := range c.Nodes {
			if n.Name == name {
				return n
			}
		}
	}
	t.Fatalf("no manager is the leader:\n%s", out)
	return nil
}

// Readdress gives the host a new address, as DHCP might.
func Readdress(t *testing.T, node *nodes.Node, addr netip.Addr) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	out, err := node.Output(ctx, "sh", "-ec", fmt.Sprintf(
		"set -- $(ip -o -4 addr show to %s); ip addr del $4 dev $2; ip addr add %s/${4#*/} dev $2", node.Addr, addr))
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	node.Addr = addr
}

// OpenRunDir lets the users of a user namespace traverse a node's run directory.
func OpenRunDir(t *testing.T, n *nodes.Node) {
	t.Helper()
	for dir := n.RunDir(); strings.HasPrefix(dir, os.TempDir()+"/"); dir = filepath.Dir(dir) { // same mode as /run/muster
		if err := os.Chmod(dir, 0o711); err != nil {
			t.Fatal(err)
		}
	}
}

// ServiceAPI connects to a node's socket until the test ends.
func ServiceAPI(t *testing.T, n *nodes.Node) controlpb.ServiceServiceClient {
	t.Helper()
	conn, err := client.NewConn(func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", n.Socket())
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return controlpb.NewServiceServiceClient(conn)
}

// NodeIdentity reads a node's certificate and key from its state directory.
func NodeIdentity(t *testing.T, n *nodes.Node) *mtls.Credentials {
	t.Helper()
	c, err := mtls.Load(filepath.Join(n.StateDir(), "identity"))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// AwaitLogLine waits until a daemon's log matches a pattern.
func AwaitLogLine(t *testing.T, n *nodes.Node, pattern string) {
	t.Helper()
	nodes.Eventually(t, pattern, fleet.Converge, func() error {
		if log := n.LogTail(100); !regexp.MustCompile(pattern).MatchString(log) {
			return errors.New(log)
		}
		return nil
	})
}

// ReadBootstrapEntry reads the cluster's bootstrap entry from the disk of a manager without autolock, as
// root on that host can.
func ReadBootstrapEntry(manager *nodes.Node) (founded *raftpb.CreateCluster, err error) {
	keys := keystore.New(filepath.Join(manager.StateDir(), "identity"))
	if _, err := keys.Load(""); err != nil {
		return nil, err
	}
	var log *storage.Log
	for try := 0; log == nil; try++ { // retry, because a copy of a file in use may be inconsistent
		if log, err = copyOfLog(manager, keys); err != nil && try == 10 {
			return nil, err
		}
	}
	defer log.Close()
	for i := uint64(1); founded == nil && err == nil; i++ {
		entry, cmd := new(raft.Log), new(raftpb.Command)
		if err = log.GetLog(i, entry); err == nil && entry.Type == raft.LogCommand {
			err = proto.Unmarshal(entry.Data, cmd)
		}
		for _, c := range cmd.GetChanges() {
			founded = cmp.Or(founded, c.GetCreateCluster())
		}
	}
	return founded, err
}

func copyOfLog(manager *nodes.Node, keys *keystore.Store) (*storage.Log, error) {
	path := filepath.Join(manager.Dir, "copy.db")
	data, err := os.ReadFile(filepath.Join(manager.StateDir(), "raft", "raft.db"))
	if err := errors.Join(err, os.WriteFile(path, data, 0o600)); err != nil {
		return nil, err
	}
	return storage.OpenLog(path, &keys.Keys)
}
