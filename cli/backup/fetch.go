package backup

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"time"

	"filippo.io/age"
	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client"
	"github.com/muster/muster/internal/chunk"
	"github.com/muster/muster/proto/backup"
	backuppb "github.com/muster/muster/proto/backup/v1"
)

// idleTimeout limits the wait for a manager that stops sending, for example because its disk
// hangs.
const idleTimeout = time.Minute

// source is the manager from which an archive is requested.
type source struct {
	conn  grpc.ClientConnInterface
	stale bool
}

func connect(env *command.Env, stale bool) (source, error) {
	if stale {
		if _, err := env.Local(); err != nil { // the error explains that a socket is required
			return source{}, err
		}
	}
	conn, err := env.Control()
	return source{conn, stale}, err
}

// encrypted fetches the archive and returns it encrypted. The fetch runs concurrently with building the age header,
// because deriving a key from a passphrase (scrypt) takes about a second.
func (s source) encrypted(ctx context.Context, recipients []age.Recipient, notices io.Writer) (_ []byte, m backup.Manifest, _ error) {
	var (
		archive  []byte
		fetching errgroup.Group
		file     bytes.Buffer
	)
	ctx, cancel := context.WithCancel(ctx)
	fetching.Go(func() (err error) {
		archive, m, err = s.fetch(ctx, notices)
		return err
	})
	err := backup.Encrypt(&file, recipients, func(w io.Writer) error {
		if err := fetching.Wait(); err != nil {
			return err
		}
		_, err := w.Write(archive)
		return err
	})
	cancel()
	_ = fetching.Wait() // the fetch has already finished, unless building the header failed
	return file.Bytes(), m, err
}

// fetch returns a verified archive. The archive is buffered in memory, compressed, so that the
// request can be retried after a leader change and nothing is written until it is complete.
func (s source) fetch(ctx context.Context, notices io.Writer) (archive []byte, m backup.Manifest, err error) {
	request := func() (err error) {
		archive, m, err = s.receive(ctx)
		return err
	}
	if s.stale {
		err = request()
	} else if err = client.AwaitLeader(ctx, notices, request); errdefs.IsUnavailable(err) {
		err = fmt.Errorf("no backup was taken (without a quorum, use --stale on a manager): %w", err)
	}
	return archive, m, err
}

func (s source) receive(ctx context.Context) ([]byte, backup.Manifest, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	idle := time.AfterFunc(idleTimeout, func() { cancel(fmt.Errorf("the manager has sent no backup data for %s", idleTimeout)) })
	defer idle.Stop()
	stream, err := s.open(ctx)
	if err != nil {
		return nil, backup.Manifest{}, err
	}
	var archive bytes.Buffer
	m, err := backup.Verify(io.TeeReader(chunk.Receive(func() (*backuppb.Chunk, error) {
		idle.Reset(idleTimeout)
		return stream.Recv()
	}), &archive))
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return archive.Bytes(), m, err
}

func (s source) open(ctx context.Context) (grpc.ServerStreamingClient[backuppb.Chunk], error) {
	if s.stale {
		return backuppb.NewStaleBackupServiceClient(s.conn).CreateStaleBackup(ctx, &backuppb.CreateStaleBackupRequest{})
	}
	return backuppb.NewBackupServiceClient(s.conn).CreateBackup(ctx, &backuppb.CreateBackupRequest{})
}
