package route

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/finding"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func TestCertificateColumns(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Date(2030, 1, 10, 0, 0, 0, 0, time.UTC)
	found := func(code string, severity clusterpb.Finding_Severity) *clusterpb.Finding {
		return &clusterpb.Finding{Code: code, Severity: severity, Subject: &clusterpb.FindingSubject{Kind: clusterpb.FindingSubject_KIND_ROUTE, Id: "example.org"}}
	}
	for _, tt := range []struct {
		tls     clusterpb.Route_Tls
		state   controlpb.CertificateStatus_State
		left    time.Duration
		finding *clusterpb.Finding
		want    ui.Status
		expires string
	}{
		{clusterpb.Route_TLS_AUTO, controlpb.CertificateStatus_STATE_VALID, 5 * day, nil, ui.Status{Text: "valid", Tone: ui.Good}, "2030-01-15, in 5 days"},
		{clusterpb.Route_TLS_AUTO, controlpb.CertificateStatus_STATE_FAILED, 5 * day, found("route-order-failed", finding.SeverityWarning), ui.Status{Text: "certificate order failed", Tone: ui.Warn}, "2030-01-15, in 5 days"},
		{clusterpb.Route_TLS_SECRET, controlpb.CertificateStatus_STATE_VALID, 5 * day, found("route-certificate-expiring", finding.SeverityError), ui.Status{Text: "route certificate expiring", Tone: ui.Bad}, "2030-01-15, in 5 days"},
		{clusterpb.Route_TLS_SECRET, controlpb.CertificateStatus_STATE_VALID, 21 * day, found("route-failing", finding.SeverityError), ui.Status{Text: "valid", Tone: ui.Good}, "2030-01-31, in 3 weeks"},
		{clusterpb.Route_TLS_SECRET, controlpb.CertificateStatus_STATE_EXPIRED, -3 * day, found("route-certificate-invalid", finding.SeverityError), ui.Status{Text: "route certificate invalid", Tone: ui.Bad}, "2030-01-07, 3 days ago"},
	} {
		var listed []*clusterpb.Finding
		if tt.finding != nil {
			listed = append(listed, tt.finding)
		}
		got := rowOf(&controlpb.RouteView{
			Route:       &clusterpb.HostRoute{Route: &clusterpb.Route{Host: "example.org", Tls: tt.tls}},
			Certificate: &controlpb.CertificateStatus{State: tt.state, NotAfter: timestamppb.New(now.Add(tt.left))},
		}, ui.IndexFindings(listed, true, nil, nil), now)
		if got.Certificate != tt.want || got.Expires != tt.expires {
			t.Errorf("%s, %s: got %v, %q; want %v, %q", tt.tls, tt.state, got.Certificate, got.Expires, tt.want, tt.expires)
		}
	}
}
