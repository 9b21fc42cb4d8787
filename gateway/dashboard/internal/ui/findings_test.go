package ui

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/internal/finding"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/stack"
	whypb "github.com/muster/muster/proto/why/v1"
)

func TestFindingsAreAttributedToTheirObjects(t *testing.T) {
	found := func(kind clusterpb.FindingSubject_Kind, id, key, code string) *clusterpb.Finding {
		return &clusterpb.Finding{Code: code, Key: key, Severity: finding.SeverityError, Subject: &clusterpb.FindingSubject{Kind: kind, Id: id}}
	}
	silenced := found(clusterpb.FindingSubject_KIND_SERVICE, "s1", "", "crash-loop")
	silenced.Silence = new(clusterpb.Silence)
	down := found(clusterpb.FindingSubject_KIND_NODE, "n1", finding.KeyDown, "node-unreachable")
	down.Affected = []string{"db"}
	warning := found(clusterpb.FindingSubject_KIND_NODE, "n2", "service web", "tasks-failing")
	warning.Severity = finding.SeverityWarning
	api, site := &clusterpb.Route{Host: "a.test", Path: "/api"}, &clusterpb.Route{Host: "a.test"}
	x := IndexFindings([]*clusterpb.Finding{
		silenced, down, warning,
		found(clusterpb.FindingSubject_KIND_SERVICE, "s2", "n3", "not-listening"),
		found(clusterpb.FindingSubject_KIND_ROUTE, "a.test", "a.test/api", "route-failing"),
		found(clusterpb.FindingSubject_KIND_VOLUME, "data", "", "from-a-newer-manager"),
	}, true, []*controlpb.RouteView{
		{Route: &clusterpb.HostRoute{Route: api, OwnerId: "balancer", Stack: "kube"}, ServiceIds: []string{"s3"}},
		{Route: &clusterpb.HostRoute{Route: site, OwnerId: "s4"}},
	}, []*controlpb.VolumeView{
		{Volume: &clusterpb.Volume{Id: "data", Spec: &clusterpb.VolumeSpec{Labels: map[string]string{stack.Label: "shop"}}}},
	})
	running := Status{"running", Good}
	for name, tt := range map[string]struct {
		health Health
		want   Status
	}{
		"silenced":                  {x.OfService("s1", "worker"), Status{"crash loop (silenced)", Muted}},
		"a silence hides no other":  {x.OfService("s1", "web"), Status{"tasks fail on one node", Warn}},
		"waits for a down node":     {x.OfService("s5", "db"), Status{"node unreachable", Bad}},
		"fault inside a task":       {x.OfService("s2", "deaf"), Status{"not listening", Bad}},
		"the node of that task":     {x.OfNode("n3"), running},
		"behind a failing balancer": {x.OfService("s3", "api"), Status{"route failing", Bad}},
		"the stack of that route":   {x.OfStack("kube"), Status{"route failing", Bad}},
		"another route of the host": {x.OfService("s4", "site"), running},
		"the stack of a volume":     {x.OfStack("shop"), Status{"from-a-newer-manager", Bad}},
		"unknown":                   {Findings{}.OfService("s4", "site"), Status{"running", Muted}},
	} {
		if got := tt.health.Rate(running); got != tt.want {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}

// findingSource is a connection that serves only ListFindings.
type findingSource struct {
	grpc.ClientConnInterface
	respond func(*whypb.ListFindingsResponse) error
}

func (s findingSource) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	return s.respond(reply.(*whypb.ListFindingsResponse))
}

func TestPageClaimsNoHealthWithoutFindings(t *testing.T) {
	for name, respond := range map[string]func(*whypb.ListFindingsResponse) error{
		"late":       func(*whypb.ListFindingsResponse) error { time.Sleep(time.Second); return nil },
		"failed":     func(*whypb.ListFindingsResponse) error { return errdefs.ErrUnavailable },
		"panicked":   func(*whypb.ListFindingsResponse) error { panic("bug") },
		"incomplete": func(r *whypb.ListFindingsResponse) error { r.Incomplete = true; return nil },
		"node only":  func(r *whypb.ListFindingsResponse) error { r.NodeOnly = true; return nil },
	} {
		synctest.Test(t, func(t *testing.T) {
			cache := new(FindingCache)
			expect := func(respond func(*whypb.ListFindingsResponse) error, want string) {
				t.Helper()
				r := &Request{Conn: findingSource{respond: respond}, Log: slog.New(slog.DiscardHandler), FindingCache: cache}
				find := func(_ context.Context, r *Request) (*Subject, error) {
					return &Subject{Status: r.Findings().OfNode("n").Rate(Status{"ready", Good})}, nil
				}
				start := time.Now()
				html, err := Load(t.Context(), r, find, Content{Refresh: RefreshSlow, Load: func(context.Context, *Request, *Subject) (any, error) { return nil, nil }}).Main()
				hasNotice := strings.Contains(string(html), "not available yet")
				if err != nil || !strings.Contains(string(html), "status "+want) || hasNotice == (want == "good") || time.Since(start) > firstFindingsWait {
					t.Errorf("%s: want %s, got %v after %s:\n%s", name, want, err, time.Since(start), html)
				}
			}
			expect(respond, "unrated")
			time.Sleep(2 * time.Second)
			expect(func(*whypb.ListFindingsResponse) error { return nil }, "good")
			time.Sleep(findingsLifetime + time.Second)
			expect(respond, "unrated") // the good news has expired
			time.Sleep(2 * time.Second)
		})
	}
}
