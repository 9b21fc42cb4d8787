package service_test

import (
	"slices"
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/pod"
)

func TestSecondWriterWarnings(t *testing.T) {
	startFirst := &clusterpb.UpdateConfig{Order: clusterpb.UpdateConfig_ORDER_START_FIRST}
	tests := map[string]struct {
		source           string // a volume name or an absolute path
		readOnly         bool
		replicas         uint32 // 0 is global
		update, rollback *clusterpb.UpdateConfig
		want             string
	}{
		"default order":     {source: "data", replicas: 1},
		"start-first":       {source: "data", replicas: 1, update: startFirst, want: "volume data"},
		"rollback":          {source: "data", replicas: 1, rollback: startFirst, want: "--rollback-order stop-first"},
		"canary":            {source: "data", replicas: 1, update: &clusterpb.UpdateConfig{Canary: 1}, want: "--update-canary"},
		"bind":              {source: "/srv/pg", replicas: 1, update: startFirst, want: "bind mount /srv/pg"},
		"global":            {source: "data", update: startFirst, want: "volume data"},
		"volume per slot":   {source: "d-{{.Task.Slot}}", replicas: 3, update: startFirst, want: "volume d-{{.Task.Slot}}"},
		"volume per task":   {source: "d-{{.Task.ID}}", replicas: 1, update: startFirst},
		"shared by design":  {source: "data", replicas: 3, update: startFirst},
		"read-only":         {source: "data", readOnly: true, replicas: 1, update: startFirst},
		"anonymous":         {replicas: 1, update: startFirst},
		"socket":            {source: "/srv/agent.sock", replicas: 1, update: startFirst},
		"runtime directory": {source: "/var/run", replicas: 1, update: startFirst},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			s, db := newStore(t, web()), web()
			db.Name, db.Update, db.Rollback = "db", tt.update, tt.rollback
			db.Mode = &clusterpb.ServiceSpec_Replicated{Replicated: &clusterpb.ReplicatedMode{Replicas: tt.replicas}}
			if tt.replicas == 0 {
				db.Mode = &clusterpb.ServiceSpec_Global{Global: &clusterpb.GlobalMode{}}
			}
			m := &clusterpb.Mount{Target: "/d", ReadOnly: tt.readOnly}
			m.Source = &clusterpb.Mount_Volume{Volume: &clusterpb.VolumeMount{Volume: &clusterpb.VolumeSpec{Name: tt.source}}}
			if strings.HasPrefix(tt.source, "/") {
				m.Source = &clusterpb.Mount_Bind{Bind: &clusterpb.BindMount{Source: tt.source}}
			}
			pod.Main(db.GetTask()).Mounts = []*clusterpb.Mount{m}
			const never = controlpb.ResolveImages_RESOLVE_IMAGES_NEVER
			created, err := serve(s).CreateService(t.Context(), &controlpb.CreateServiceRequest{Spec: db, Resolve: never})
			if err != nil {
				t.Fatal(err)
			}
			updated, err := serve(s).UpdateService(t.Context(), &controlpb.UpdateServiceRequest{Service: "db", Spec: db, Resolve: never})
			if err != nil || !slices.Equal(created.GetWarnings(), updated.GetWarnings()) {
				t.Fatalf("created %q, updated %q, %v", created.GetWarnings(), updated.GetWarnings(), err)
			}
			got := strings.Join(created.GetWarnings(), "\n")
			if !strings.Contains(got, tt.want) || strings.Contains(got, "stop-first") != (tt.want != "") {
				t.Errorf("warnings %q, want %q", got, tt.want)
			}
		})
	}
}
