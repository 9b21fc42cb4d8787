// Package volumedata streams the content of a volume to and from a daemon, as a tar archive.
package volumedata

import (
	"cmp"
	"context"
	"errors"
	"io"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/chunk"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// ExportRequest returns the part of r that the volume's node serves.
func ExportRequest(r *controlpb.BackupVolumeRequest) *nodepb.ExportVolumeRequest {
	return &nodepb.ExportVolumeRequest{Name: r.GetName(), Live: r.GetLive(), Snapshot: r.GetSnapshot(), FromSnapshot: r.GetFromSnapshot()}
}

// Backup writes the archive of a volume to w.
func Backup(ctx context.Context, env *command.Env, r *controlpb.BackupVolumeRequest, w io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conn, local, err := streamingConn(ctx, env, r.GetName(), r.GetNode())
	if err != nil {
		return err
	}
	if local {
		stream, err := standalonepb.NewStorageServiceClient(conn).ExportVolume(ctx, ExportRequest(r))
		if err == nil {
			_, err = io.Copy(w, chunk.Receive(stream.Recv))
		}
		return err
	}
	stream, err := controlpb.NewVolumeServiceClient(conn).BackupVolume(ctx, r)
	if err != nil {
		return err
	}
	_, err = io.Copy(w, chunk.Receive(stream.Recv))
	return err
}

// Restore replaces the content of a volume with an archive. The node commits the content only once "in" has returned
// io.EOF. A node that is not a manager creates a missing volume from spec; a manager uses the cluster's definition.
func Restore(ctx context.Context, env *command.Env, r *controlpb.RestoreVolumeRequest, spec *clusterpb.VolumeSpec, in io.Reader) error {
	conn, local, err := streamingConn(ctx, env, r.GetName(), r.GetNode())
	if err != nil {
		return err
	}
	if local {
		first := &nodepb.ImportVolumeRequest{Volume: &clusterpb.Volume{Spec: spec}, Replace: r.GetReplace()}
		return upload(ctx, standalonepb.NewStorageServiceClient(conn).ImportVolume, first, in, func(data []byte) *nodepb.ImportVolumeRequest {
			return &nodepb.ImportVolumeRequest{Data: data}
		})
	}
	return upload(ctx, controlpb.NewVolumeServiceClient(conn).RestoreVolume, r, in, func(data []byte) *controlpb.RestoreVolumeRequest {
		return &controlpb.RestoreVolumeRequest{Data: data}
	})
}

// streamingConn returns a connection once there is a leader. Streams are not retried, so streamingConn first makes a
// unary call, which waits for any election to finish. The result named "local" is true if the node must serve the
// stream itself, because it is a worker or is not in a cluster. It is never true if the "node" argument is set.
func streamingConn(ctx context.Context, env *command.Env, name, node string) (conn grpc.ClientConnInterface, local bool, err error) {
	if conn, err = env.Control(); err != nil {
		return nil, false, err
	}
	_, err = controlpb.NewVolumeServiceClient(conn).GetVolume(ctx, &controlpb.GetVolumeRequest{Name: name})
	if local = node == "" && (call.IsNoCluster(err) || call.IsOnWorker(err)); local || errdefs.IsNotFound(err) {
		err = nil
	}
	return conn, local, err
}

// upload opens a stream, sends the request "first" followed by the data from the reader "in", and waits for the
// response.
func upload[Request, Response any](
	ctx context.Context, open func(context.Context, ...grpc.CallOption) (grpc.ClientStreamingClient[Request, Response], error),
	first *Request, in io.Reader, wrap func(data []byte) *Request,
) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stream, err := open(ctx)
	if err != nil {
		return err
	}
	// Send in a goroutine. A read from standard input cannot be interrupted, and would otherwise delay an
	// error from the server.
	go func() {
		err := stream.Send(first)
		if err == nil {
			err = chunk.Copy(func(data []byte) error { return stream.Send(wrap(data)) }, in)
		}
		if err == nil {
			err = stream.CloseSend()
		}
		// io.EOF means that the server has ended the call. The response then reports the cause.
		if err != nil && !errors.Is(err, io.EOF) {
			cancel(err)
		}
	}()
	if err := stream.RecvMsg(new(Response)); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}
