package judge

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	causes "github.com/muster/muster/internal/finding"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

func TestCertificateIsAnErrorBeforeItExpires(t *testing.T) {
	const day, ca = 24 * time.Hour, "https://ca.test"
	for _, tt := range []struct {
		directory      string
		lifetime, left time.Duration
		want           string
	}{
		{ca, 90 * day, 29 * day, "warning route-order-failed"},
		{ca, 90 * day, 6 * day, "error route-order-failed"},
		{ca, 6 * day, 2 * day, "warning route-order-failed"},
		{ca, 5 * time.Minute, 45 * time.Second, "error route-order-failed"},
		{spec.NoACMEDirectory, 90 * day, 29 * day, ""},
		{spec.NoACMEDirectory, 90 * day, 13 * day, "warning route-certificate-expiring"},
		{spec.NoACMEDirectory, 90 * day, 6 * day, "error route-certificate-expiring"},
	} {
		s := newScene(t)
		s.Apply(state.CreateCluster(&raftpb.CreateCluster{Id: "c", Format: format.Newest, Spec: &clusterpb.ClusterSpec{Acme: &clusterpb.ACME{Directory: tt.directory}}}))
		s.Put("web", func(web *clusterpb.ServiceSpec) { web.Routes = []*clusterpb.Route{{Host: "shop.org", Port: 80}} })
		h, _ := s.State.Host("shop.org")
		end := s.Now.Add(tt.left)
		issued := &clusterpb.Certificate{Directory: ca, NotBefore: timestamppb.New(end.Add(-tt.lifetime)), NotAfter: timestamppb.New(end)}
		orders := map[string]*clusterpb.CertificateOrder{ca: {Failures: 1}}
		s.Apply(state.SetCertificate(h, issued, orders[tt.directory]))
		var got string
		for _, f := range RouteFindings(s.State, s.Now) {
			got += causes.SeverityName(f) + " " + f.GetCode()
		}
		if got != tt.want {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}
