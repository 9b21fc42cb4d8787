package service_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/pod"
)

// TestMonitorWarnings checks that create and update warn if the monitor period is too short for the health check to
// mark a task unhealthy.
func TestMonitorWarnings(t *testing.T) {
	seconds := func(n int) *durationpb.Duration { return durationpb.New(time.Duration(n) * time.Second) }
	short, long := &clusterpb.UpdateConfig{Monitor: seconds(5)}, &clusterpb.UpdateConfig{Monitor: seconds(90)}
	tests := map[string]struct {
		health           *clusterpb.HealthCheck
		update, rollback *clusterpb.UpdateConfig
		want             []string
	}{
		"no check":        {nil, nil, nil, nil},
		"check disabled":  {&clusterpb.HealthCheck{Test: []string{"NONE"}}, nil, nil, nil},
		"long enough":     {&clusterpb.HealthCheck{Tcp: 80}, long, long, nil},
		"just enough":     {&clusterpb.HealthCheck{Tcp: 80, Interval: seconds(5), Retries: 1}, short, short, nil},
		"monitor not set": {&clusterpb.HealthCheck{Http: "80"}, nil, &clusterpb.UpdateConfig{Delay: seconds(1)}, nil},
		"default check": {&clusterpb.HealthCheck{Http: "80"}, short, long, []string{
			"the update monitor period of 5s is shorter than the 1m30s that the health check needs",
		}},
		"duration overflows": {&clusterpb.HealthCheck{Tcp: 80, Interval: seconds(315_360_000), Retries: 1 << 31}, long, long, []string{
			"is shorter than the 2562047h47m16.854775807s that the health check needs", "(--rollback-monitor)",
		}},
		"overflow would wrap to a short duration": {&clusterpb.HealthCheck{Tcp: 80, Interval: seconds(1 << 28), Retries: 1 << 31}, long, long, []string{
			"(--update-monitor)", "(--rollback-monitor)",
		}},
		"rollback too": {&clusterpb.HealthCheck{Tcp: 80, Interval: seconds(3), Retries: 2}, short, short, []string{
			"(--health-interval 3s, --health-retries 2)", "(--rollback-monitor)",
		}},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			s, db := newStore(t, web()), web()
			db.Name, db.Update, db.Rollback = "db", tt.update, tt.rollback
			pod.Main(db.GetTask()).Health = tt.health
			created, err := serve(s).CreateService(t.Context(), &controlpb.CreateServiceRequest{Spec: db, Resolve: controlpb.ResolveImages_RESOLVE_IMAGES_NEVER})
			if err != nil {
				t.Fatal(err)
			}
			changed, err := serve(s).UpdateService(t.Context(), &controlpb.UpdateServiceRequest{
				Service: "db", Spec: db, Resolve: controlpb.ResolveImages_RESOLVE_IMAGES_NEVER,
			})
			if err != nil || !slices.Equal(created.GetWarnings(), changed.GetWarnings()) || len(created.GetWarnings()) != len(tt.want) {
				t.Fatalf("created %q, updated %q, %v", created.GetWarnings(), changed.GetWarnings(), err)
			}
			for i, want := range tt.want {
				if !strings.Contains(created.GetWarnings()[i], want) {
					t.Errorf("warning %q, want %q", created.GetWarnings()[i], want)
				}
			}
		})
	}
}
