package route

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func TestCertificateColumns(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Date(2030, 1, 10, 0, 0, 0, 0, time.UTC)
	for _, tt := range []struct {
		tls     clusterpb.Route_Tls
		state   controlpb.CertificateStatus_State
		left    time.Duration
		want    ui.Status
		expires string
	}{
		{clusterpb.Route_TLS_AUTO, controlpb.CertificateStatus_STATE_VALID, 5 * day, ui.Status{Text: "valid", Tone: ui.Good}, "2030-01-15, in 5 days"},
		{clusterpb.Route_TLS_AUTO, controlpb.CertificateStatus_STATE_FAILED, 5 * day, ui.Status{Text: "failed", Tone: ui.Bad}, "2030-01-15, in 5 days"},
		{clusterpb.Route_TLS_SECRET, controlpb.CertificateStatus_STATE_VALID, 5 * day, ui.Status{Text: "expires soon", Tone: ui.Warn}, "2030-01-15, in 5 days"},
		{clusterpb.Route_TLS_SECRET, controlpb.CertificateStatus_STATE_VALID, 21 * day, ui.Status{Text: "valid", Tone: ui.Good}, "2030-01-31, in 3 weeks"},
		{clusterpb.Route_TLS_SECRET, controlpb.CertificateStatus_STATE_EXPIRED, -3 * day, ui.Status{Text: "expired", Tone: ui.Bad}, "2030-01-07, 3 days ago"},
	} {
		got := rowOf(&controlpb.RouteView{
			Route:       &clusterpb.HostRoute{Route: &clusterpb.Route{Host: "example.org", Tls: tt.tls}},
			Certificate: &controlpb.CertificateStatus{State: tt.state, NotAfter: timestamppb.New(now.Add(tt.left))},
		}, now)
		if got.Certificate != tt.want || got.Expires != tt.expires {
			t.Errorf("%s, %s: got %v, %q; want %v, %q", tt.tls, tt.state, got.Certificate, got.Expires, tt.want, tt.expires)
		}
	}
}
