package auditlog

import (
	"context"
	"slices"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc/metadata"

	auditpb "github.com/muster/muster/proto/audit/v1"
	"github.com/muster/muster/proto/call"
	containerspb "github.com/muster/muster/proto/containers/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

func TestDeniedProbesAndLookups(t *testing.T) {
	const (
		bridges = standalonepb.BridgeService_ListBridges_FullMethodName
		locate  = containerspb.ContainerService_LocateContainer_FullMethodName
	)
	intending := func(method string) context.Context {
		md, _ := metadata.FromOutgoingContext(call.Intend(t.Context(), method))
		return metadata.NewIncomingContext(asMallory(t), md)
	}
	for _, tt := range []struct {
		ctx    context.Context
		method string
		want   []string
	}{
		{asMallory(t), bridges, nil},
		{asMallory(t), standalonepb.StorageService_GetLocalVolume_FullMethodName, nil},
		{asMallory(t), locate, nil},
		{t.Context(), bridges, []string{"ListBridges"}}, // an anonymous caller
		{intending(kill), locate, []string{"KillContainer"}},
		{intending(kill), controlpb.VolumeService_GetVolume_FullMethodName, []string{"GetVolume"}},
		{intending(locate), kill, []string{"KillContainer"}},
		{intending(locate), controlpb.LogService_SubscribeLogs_FullMethodName, []string{"SubscribeLogs"}},
		{intending("/no.Such/Method"), controlpb.ServiceService_GetService_FullMethodName, []string{"GetService"}},
	} {
		r := NewRecorder(newLog(t.TempDir(), 0), new(reportCounter))
		stop := r.Start(t.Context())
		_ = r.Unary(tt.ctx, tt.method, nil, func() error { return errdefs.ErrPermissionDenied })
		records, _ := readAll(t, r.Log, new(auditpb.ReadAuditRequest))
		stop()
		var got []string
		for _, record := range records {
			got = append(got, record.GetCall().GetMethod())
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s is recorded as %q, want %q", tt.method, got, tt.want)
		}
	}
}
