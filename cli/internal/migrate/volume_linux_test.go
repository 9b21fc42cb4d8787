package migrate

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/volume"
	moby "github.com/moby/moby/client"
	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/migrate/plan"
	"github.com/muster/muster/client"
	"github.com/muster/muster/dispatcher/rpcerror"
	"github.com/muster/muster/internal/chunk"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// store keeps one archive. Like a node, it commits only a stream that ends cleanly.
type store struct {
	controlpb.UnimplementedVolumeServiceServer
	archive atomic.Pointer[[]byte]
	damage  bool
}

func (*store) GetVolume(context.Context, *controlpb.GetVolumeRequest) (*controlpb.GetVolumeResponse, error) {
	return nil, errdefs.ErrNotFound
}

func (s *store) RestoreVolume(stream controlpb.VolumeService_RestoreVolumeServer) error {
	archive, err := io.ReadAll(chunk.Receive(stream.Recv))
	if err != nil {
		return err
	}
	if s.damage {
		archive = bytes.Replace(archive, []byte("content"), []byte("CONTENT"), 1)
	}
	s.archive.Store(&archive)
	return stream.SendAndClose(&controlpb.RestoreVolumeResponse{})
}

func (s *store) BackupVolume(_ *controlpb.BackupVolumeRequest, stream controlpb.VolumeService_BackupVolumeServer) error {
	return stream.Send(&controlpb.BackupVolumeResponse{Data: *s.archive.Load()})
}

// TestCopyVolumeFaults injects faults at the request that follows the last byte of the copy.
func TestCopyVolumeFaults(t *testing.T) {
	for name, test := range map[string]struct {
		containers string
		write      bool
		damage     bool
		committed  bool
		want       string
	}{
		"none":           {containers: "[]", committed: true, want: "<nil>"},
		"host's process": {containers: "[]", write: true, want: "a process changed its files"},
		"container":      {containers: `[{"Names": ["/db"], "State": "running", "Mounts": [{"Name": "data", "RW": true}]}]`, want: "container db started"},
		"Docker's exit":  {containers: "", want: "read from Docker: EOF"},
		"damaged copy":   {containers: "[]", damage: true, committed: true, want: `differs from the source in "rows"`},
	} {
		t.Run(name, func(t *testing.T) {
			dir, link := t.TempDir(), filepath.Join(t.TempDir(), "_data")
			write := func(content string) {
				if err := os.WriteFile(filepath.Join(dir, "rows"), []byte(content), 0o600); err != nil {
					t.Error(err)
				}
			}
			write("content")
			if err := os.Symlink(dir, link); err != nil { // a volume that was moved to another disk
				t.Fatal(err)
			}
			node := &store{damage: test.damage}
			m := newMigration(t, node, func(w http.ResponseWriter, _ *http.Request) {
				if test.write {
					write("more content")
				}
				fmt.Fprint(w, test.containers)
			})
			_, err := m.apply(t.Context(), plan.Step{
				Status: plan.Copy, Volume: &volume.Volume{Name: "data", Mountpoint: link}, Target: &clusterpb.VolumeSpec{Name: "data"},
			})
			if committed := node.archive.Load() != nil; committed != test.committed || !strings.Contains(fmt.Sprint(err), test.want) {
				t.Errorf("committed: %t, error: %v; want %t and %q", committed, err, test.committed, test.want)
			}
		})
	}
}

func newMigration(t *testing.T, node *store, docker http.HandlerFunc) migration {
	t.Helper()
	engine := httptest.NewServer(docker)
	t.Cleanup(engine.Close)
	api, err := moby.New(moby.WithHost("tcp://"+engine.Listener.Addr().String()), moby.WithAPIVersion(moby.MinAPIVersion))
	if err != nil {
		t.Fatal(err)
	}
	listener, server := bufconn.Listen(1<<20), grpc.NewServer(rpcerror.ServerOptions()...)
	controlpb.RegisterVolumeServiceServer(server, node)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	conn, err := client.NewConn(listener.DialContext)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	env := &command.Env{Now: time.Now, Control: func() (grpc.ClientConnInterface, error) { return conn, nil }}
	return migration{env: env, docker: source{api: api}}
}
