package recovery

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	recoverypb "github.com/muster/muster/proto/recovery/v1"
)

// olderDaemon does not know the options for the restore of volumes.
type olderDaemon struct {
	recoverypb.RecoveryServiceClient
	grpc.ClientStream

	received *recoverypb.RestoreOptions
}

func (*olderDaemon) Restore(context.Context, ...grpc.CallOption) (recoverypb.RecoveryService_RestoreClient, error) {
	return &olderDaemon{received: new(recoverypb.RestoreOptions)}, nil
}

func (d *olderDaemon) Send(r *recoverypb.RestoreRequest) error {
	if o := r.GetOptions(); o.GetOrigin() != nil || len(o.GetOriginKey()) > 0 || o.GetRemoveUnreachable() {
		d.received.ProtoReflect().SetUnknown([]byte{0x78, 1})
	}
	return nil
}

func (d *olderDaemon) CloseAndRecv() (*recoverypb.RestoreResponse, error) {
	return new(recoverypb.RestoreResponse), text.Check(d.received)
}

func TestRestoreOnOlderDaemon(t *testing.T) {
	opts := &recoverypb.RestoreOptions{Origin: &clusterpb.BackupSpec{Destination: "s3://bucket"}, OriginKey: []byte("key")}
	if _, err := restore(t.Context(), new(olderDaemon), []byte("archive"), opts); err != nil {
		t.Error(err)
	}
	opts.RemoveUnreachable = true
	if _, err := restore(t.Context(), new(olderDaemon), []byte("archive"), opts); err == nil || !strings.Contains(err.Error(), "upgrade") {
		t.Errorf("--remove-unreachable: %v, want advice to upgrade", err)
	}
}

func TestRestoreAdvisesHostsOnlyIfThereWereSeveral(t *testing.T) {
	for nodes, want := range map[int]bool{1: false, 2: true} {
		r := &recoverypb.RestoreResponse{Preview: &recoverypb.Preview{Nodes: make([]*recoverypb.NodeReport, nodes)}}
		if got := (&restoreOptions{removeUnreachable: true}).result(r); strings.Contains(got, "Add hosts") != want {
			t.Errorf("%d nodes: %s", nodes, got)
		}
	}
}
