package backup_test

import (
	"bytes"
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/muster/muster/cli/backup"
	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client"
	archive "github.com/muster/muster/proto/backup"
	backuppb "github.com/muster/muster/proto/backup/v1"
)

// commandRunner runs commands against a server, in a directory that contains the key pair "key".
type commandRunner struct{ *command.Env }

func newClient(t testing.TB, s backuppb.BackupServiceServer) commandRunner {
	t.Helper()
	l, server := bufconn.Listen(1<<20), grpc.NewServer()
	backuppb.RegisterBackupServiceServer(server, s)
	go func() { _ = server.Serve(l) }()
	t.Cleanup(server.Stop)
	conn, err := client.NewConn(func(ctx context.Context) (net.Conn, error) { return l.DialContext(ctx) })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	env, _ := command.NewEnv(strings.NewReader(""), os.Stdout, os.Stderr, "test")
	env.Dir, env.Width, env.Err = t.TempDir(), 0, io.Discard
	env.Control = func() (grpc.ClientConnInterface, error) { return conn, nil }
	c := commandRunner{env}
	if _, err := c.run(t.Context(), "keygen key"); err != nil {
		t.Fatal(err)
	}
	return c
}

func (c commandRunner) run(ctx context.Context, line string) (string, error) {
	var out strings.Builder
	c.Out = &out
	cmd := backup.New(c.Env)
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetArgs(strings.Fields(line))
	err := cmd.ExecuteContext(ctx)
	return out.String(), err
}

// truncatingServer is a fake server. On the first call, it sends half an archive and then returns the error
// from its end function. Later calls get a complete archive.
type truncatingServer struct {
	backuppb.UnimplementedBackupServiceServer
	end       func(context.Context) error
	requested atomic.Bool
}

func (b *truncatingServer) CreateBackup(_ *backuppb.CreateBackupRequest, out backuppb.BackupService_CreateBackupServer) error {
	var data bytes.Buffer
	if err := archive.Write(&data, archive.Manifest{ClusterID: "c1"}, func(io.Writer) error { return nil }); err != nil {
		return err
	}
	if b.requested.Swap(true) {
		return out.Send(&backuppb.Chunk{Data: data.Bytes()})
	}
	_ = out.Send(&backuppb.Chunk{Data: data.Bytes()[:data.Len()/2]})
	return b.end(out.Context())
}

func TestBrokenStream(t *testing.T) {
	for want, end := range map[string]func(context.Context) error{
		"":                        func(context.Context) error { return status.Error(codes.Unavailable, "the leader changed") },
		"corrupt or truncated":    func(context.Context) error { return nil },
		"has sent no backup data": func(ctx context.Context) error { <-ctx.Done(); return nil },
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newClient(t, &truncatingServer{end: end})
			path := filepath.Join(c.Dir, "file")
			if err := os.WriteFile(path, []byte("the last backup"), 0o600); err != nil {
				t.Fatal(err)
			}
			_, err := c.run(t.Context(), "--force -R key.pub file")
			if want == "" { // the client retries
				if out, damage := c.run(t.Context(), "inspect -i key -f {{.ClusterID}} file"); err != nil || out != "c1\n" {
					t.Errorf("got %v, and then %q, %v", err, out, damage)
				}
			} else if kept, _ := os.ReadFile(path); err == nil || !strings.Contains(err.Error(), want) || string(kept) != "the last backup" {
				t.Errorf("got %v and the file %q, want %q", err, kept, want)
			}
		})
	}
}

func TestBackupToTerminalIsRejected(t *testing.T) {
	c := newClient(t, &truncatingServer{})
	c.Width = 80
	if out, err := c.run(t.Context(), "-R key.pub -"); out != "" || command.ExitStatus(err) != 2 {
		t.Errorf("got %q, %v", out, err)
	}
}
