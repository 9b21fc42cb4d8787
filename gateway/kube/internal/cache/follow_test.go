package cache

import (
	"context"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
	"github.com/muster/muster/gateway/kube/internal/view"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
)

// fakeStore streams the parts of a channel. A nil part breaks the stream.
type fakeStore struct {
	kubepb.KubeServiceClient
	grpc.ClientStream
	parts chan *kubepb.FollowDocumentsResponse
}

func (s fakeStore) FollowDocuments(context.Context, *kubepb.FollowDocumentsRequest, ...grpc.CallOption) (kubepb.KubeService_FollowDocumentsClient, error) {
	return s, nil
}

func (s fakeStore) Recv() (*kubepb.FollowDocumentsResponse, error) {
	if part := <-s.parts; part != nil {
		return part, nil
	}
	return nil, io.EOF
}

func TestFollow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var output strings.Builder
		c, store := New(slog.New(slog.NewTextHandler(&output, nil))), fakeStore{parts: make(chan *kubepb.FollowDocumentsResponse)}
		t.Cleanup(func() { close(store.parts) })
		go c.Follow(t.Context(), store)
		for _, step := range []struct {
			name     string
			part     *kubepb.FollowDocumentsResponse
			hasNode  bool
			logLines int
		}{
			{"daemon not ready", nil, false, 0},
			{"first part", &kubepb.FollowDocumentsResponse{Nodes: []*clusterpb.Node{{Id: "a"}}}, false, 0},
			{"last part", &kubepb.FollowDocumentsResponse{Index: 1}, true, 0},
			{"broken stream", nil, true, 1},
			{"new stream", &kubepb.FollowDocumentsResponse{Index: 2}, false, 1},
			{"unknown resource", &kubepb.FollowDocumentsResponse{Index: 3, Documents: []*clusterpb.Document{{}}}, false, 2},
		} {
			store.parts <- step.part
			synctest.Wait()
			kubetest.Equal(t, step.name, c.Get(view.Key{Resource: kinds.Nodes, Name: "a"}) != nil, step.hasNode)
			kubetest.Equal(t, step.name+": log lines", strings.Count(output.String(), "\n"), step.logLines)
		}
	})
}
