package repository

import (
	"context"
	"errors"
	"io"
	"sync"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// Client calls the nodes, which do all work on repositories, and stores the progress that they report.
type Client struct {
	// Dial opens a connection to the control port of a node.
	Dial func(id, addr string) (*grpc.ClientConn, error)

	progress sync.Map // *nodepb.RepositoryProgress, by name
}

// interruptedError is the error of a call that ended without the node's response.
type interruptedError struct{ error }

// Unwrap returns the cause.
func (e interruptedError) Unwrap() error { return e.error }

// Interrupted reports whether a call ended without the node's response. The node may have done the work.
func Interrupted(err error) bool { return errors.As(err, new(interruptedError)) }

// Call calls f with a client of a node. An error is FailedPrecondition: users' clients would take Unavailable for an
// election.
func (c *Client) Call(n *clusterpb.Node, f func(nodepb.RepositoryServiceClient) error) error {
	conn, err := c.Dial(n.GetId(), n.GetDescription().GetControlAddr())
	if err == nil {
		defer conn.Close()
		err = f(nodepb.NewRepositoryServiceClient(conn))
	}
	switch failed := errtext.Preconditionf("node %s: %s", lifecycle.NodeName(n), errtext.Brief(err)); {
	case err == nil:
		return nil
	case call.IsUnknownMethod(err):
		return errtext.Preconditionf("node %s runs an older version of muster: upgrade it", lifecycle.NodeName(n))
	case errdefs.IsUnavailable(err), errdefs.IsCanceled(err):
		return interruptedError{failed}
	default:
		return failed
	}
}

// List returns the backups that a node finds in a repository, including unreadable ones.
func (c *Client) List(ctx context.Context, n *clusterpb.Node, repo *nodepb.Repository) ([]*nodepb.RepositoryBackup, error) {
	var r *nodepb.ListRepositoryResponse
	err := c.Call(n, func(node nodepb.RepositoryServiceClient) (err error) {
		r, err = node.ListRepository(ctx, &nodepb.ListRepositoryRequest{Repository: repo})
		return err
	})
	return r.GetBackups(), err
}

// Stream calls a streaming method of a node, such as [nodepb.RepositoryServiceClient.BackUpVolumes], and passes each
// response to handle.
func Stream[Request, Response any](
	ctx context.Context, c *Client, n *clusterpb.Node,
	method func(nodepb.RepositoryServiceClient, context.Context, *Request, ...grpc.CallOption) (grpc.ServerStreamingClient[Response], error),
	request *Request, handle func(*Response),
) error {
	return c.Call(n, func(node nodepb.RepositoryServiceClient) error {
		stream, err := method(node, ctx, request)
		for err == nil {
			var r *Response
			if r, err = stream.Recv(); err == nil {
				handle(r)
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		return err
	})
}

// SetProgress stores the progress of the transfer of a volume, or of the images. nil deletes it.
func (c *Client) SetProgress(name string, p *nodepb.RepositoryProgress) {
	if p == nil {
		c.progress.Delete(name)
	} else {
		c.progress.Store(name, p)
	}
}

// Progress returns nil unless a transfer is running.
func (c *Client) Progress(name string) *nodepb.RepositoryProgress {
	stored, _ := c.progress.Load(name)
	p, _ := stored.(*nodepb.RepositoryProgress)
	return p
}
