package client

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/muster/muster/client/contexts"
	"github.com/muster/muster/client/endpoint"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

type statusServer struct {
	nodepb.UnimplementedLocalServiceServer
	status *nodepb.GetStatusResponse
}

func (s statusServer) GetStatus(context.Context, *nodepb.GetStatusRequest) (*nodepb.GetStatusResponse, error) {
	return s.status, nil
}

// TestRelayForSSH is the fake ssh of TestSSHContextSelectsAManager.
func TestRelayForSSH(t *testing.T) {
	socket := os.Getenv("RELAY_SOCKET")
	if socket == "" {
		return // not a child process
	}
	conn, err := net.Dial("unix", socket)
	if err != nil {
		os.Exit(255)
	}
	go func() {
		_, _ = io.Copy(conn, os.Stdin)
		os.Exit(255)
	}()
	_, _ = io.Copy(os.Stdout, conn)
	os.Exit(255)
}

func TestSSHContextSelectsAManager(t *testing.T) {
	const active, manager = nodepb.GetStatusResponse_STATE_ACTIVE, clusterpb.NodeRole_NODE_ROLE_MANAGER
	dir := t.TempDir()
	script := fmt.Sprintf("#!/bin/sh\ncase $* in *-G*) exit 1; esac\nuntil [ $1 = -- ]; do shift; done\nRELAY_SOCKET=%s/$2 exec %s -test.run=TestRelayForSSH", dir, os.Args[0])
	if err := os.WriteFile(filepath.Join(dir, "ssh"), []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)
	for name, status := range map[string]*nodepb.GetStatusResponse{
		"manager": {State: active, ClusterId: "c", Role: manager},
		"worker":  {State: active, ClusterId: "c"},
		"foreign": {State: active, ClusterId: "other", Role: manager},
		"wiped":   {State: nodepb.GetStatusResponse_STATE_INACTIVE},
		"locked":  {State: nodepb.GetStatusResponse_STATE_LOCKED},
	} {
		listener, err := net.Listen("unix", filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		status.Version = name
		server := grpc.NewServer()
		nodepb.RegisterLocalServiceServer(server, statusServer{status: status})
		go func() { _ = server.Serve(listener) }()
		t.Cleanup(server.Stop)
	}
	for _, tt := range []struct{ hosts, used, message string }{
		{"manager off", "manager", ""},
		{"off wiped foreign worker manager", "manager", "using ssh://manager: cannot reach the muster daemon at ssh://off"},
		{"removed manager", "manager", ""},
		{"removed off worker", "worker", "using ssh://worker: cannot reach the muster daemon at ssh://off"},
		{"locked off", "locked", ""},
		{"off foreign", "", "ssh://foreign now belongs to a different cluster"},
		{"off", "", "-H ssh://USER@OTHER-MANAGER"},
		{"wiped", "wiped", "ssh://wiped is no longer in the cluster of context lab"},
	} {
		c := contexts.Context{Name: "lab", Cluster: "c"}
		for host := range strings.FieldsSeq(tt.hosts) {
			c.Hosts = append(c.Hosts, endpoint.Endpoint{Scheme: endpoint.SSH, Addr: host})
			if host != "removed" {
				c.Managers = append(c.Managers, "ssh://"+host)
			}
		}
		var (
			messages bytes.Buffer
			status   *nodepb.GetStatusResponse
		)
		conn, err := DialContext(t.Context(), Config{Notices: &messages}, c)
		if err == nil {
			status, err = nodepb.NewLocalServiceClient(conn).GetStatus(t.Context(), &nodepb.GetStatusRequest{})
			conn.Close()
		}
		if err != nil {
			messages.WriteString(err.Error())
		}
		if got := messages.String(); status.GetVersion() != tt.used || !strings.Contains(got, tt.message) || tt.message == "" && got != "" {
			t.Errorf("%s: used %q with %q, want %q with %q", tt.hosts, status.GetVersion(), got, tt.used, tt.message)
		}
	}
}
