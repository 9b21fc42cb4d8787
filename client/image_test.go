package client_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/muster/muster/client"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// loadingNode receives one archive, and ends the call once the client has closed its side.
type loadingNode struct {
	controlpb.ImageServiceClient
	grpc.ClientStream

	archive []byte
	closed  chan struct{}
}

func (n *loadingNode) LoadImage(context.Context, ...grpc.CallOption) (controlpb.ImageService_LoadImageClient, error) {
	return n, nil
}

func (n *loadingNode) Send(r *controlpb.LoadImageRequest) error {
	n.archive = append(n.archive, r.GetData()...)
	return nil
}

func (n *loadingNode) CloseSend() error {
	close(n.closed)
	return nil
}

func (n *loadingNode) Recv() (*controlpb.LoadImageResponse, error) {
	<-n.closed
	return nil, io.EOF
}

func TestLoadImageSendsTheArchiveUnchanged(t *testing.T) {
	archive := strings.Repeat("layer", 1<<20)
	node := &loadingNode{closed: make(chan struct{})}
	progress, err := client.LoadImage(t.Context(), node, strings.NewReader(archive))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := progress(); !errors.Is(err, io.EOF) {
		t.Fatalf("got %v, want the end of the load", err)
	}
	if string(node.archive) != archive {
		t.Errorf("the node received %d bytes that differ from the %d of the archive", len(node.archive), len(archive))
	}
}
