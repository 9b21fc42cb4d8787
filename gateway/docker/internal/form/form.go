// Package form decides whether a request can include a DockerForm. A DockerForm stores the details that are needed to
// read an object back exactly as the Docker client sent it.
package form

import (
	"context"

	"google.golang.org/grpc"

	"github.com/muster/muster/internal/api/feature"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// IfSupported returns f if the cluster's state format can store it, and otherwise nil. Until an upgrade is finalized,
// the leader would reject the entire request if it included f.
func IfSupported(ctx context.Context, conn grpc.ClientConnInterface, f *clusterpb.DockerForm) (*clusterpb.DockerForm, error) {
	if f == nil {
		return f, nil
	}
	r, err := controlpb.NewClusterServiceClient(conn).GetCluster(ctx, &controlpb.GetClusterRequest{})
	if !feature.DockerFields.In(r.GetCluster()) {
		return nil, err
	}
	return f, nil
}
