package repository

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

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

// Call calls f with a client of a node. An error names the node, and keeps its kind.
func (c *Client) Call(n *clusterpb.Node, f func(nodepb.RepositoryServiceClient) error) error {
	conn, err := c.Dial(n.GetId(), n.GetDescription().GetControlAddr())
	if err == nil {
		defer conn.Close()
		err = f(nodepb.NewRepositoryServiceClient(conn))
	}
	switch {
	case call.IsUnknownMethod(err):
		return errtext.Preconditionf("node %s runs an older version of muster: upgrade it", lifecycle.NodeName(n))
	case err != nil:
		return fmt.Errorf("node %s: %w", lifecycle.NodeName(n), err)
	}
	return nil
}

// List returns the backups that a node finds in a repository, including unreadable ones.
func (c *Client) List(ctx context.Context, n *clusterpb.Node, repo *nodepb.Repository) ([]*nodepb.RepositoryBackup, error) {
	return c.list(ctx, n, &nodepb.ListRepositoryRequest{Repository: repo})
}

// Read returns a backup with the definition that listings omit, or nil if the repository lacks it.
func (c *Client) Read(ctx context.Context, n *clusterpb.Node, repo *nodepb.Repository, backupID string) (*nodepb.RepositoryBackup, error) {
	backups, err := c.list(ctx, n, &nodepb.ListRepositoryRequest{Repository: repo, DefinitionOf: backupID})
	for _, b := range backups {
		if b.GetId() == backupID {
			return b, nil
		}
	}
	return nil, err
}

func (c *Client) list(ctx context.Context, n *clusterpb.Node, request *nodepb.ListRepositoryRequest) ([]*nodepb.RepositoryBackup, error) {
	var r *nodepb.ListRepositoryResponse
	err := c.Call(n, func(node nodepb.RepositoryServiceClient) (err error) {
		r, err = node.ListRepository(ctx, request)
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
	return Relay(ctx, c, n, method, request, func(r *Response) error {
		handle(r)
		return nil
	})
}

// Relay is like [Stream], but an error from handle ends the call.
func Relay[Request, Response any](
	ctx context.Context, c *Client, n *clusterpb.Node,
	method func(nodepb.RepositoryServiceClient, context.Context, *Request, ...grpc.CallOption) (grpc.ServerStreamingClient[Response], error),
	request *Request, handle func(*Response) error,
) error {
	return c.Call(n, func(node nodepb.RepositoryServiceClient) error {
		stream, err := method(node, ctx, request)
		for err == nil {
			var r *Response
			if r, err = stream.Recv(); err == nil {
				err = handle(r)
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
