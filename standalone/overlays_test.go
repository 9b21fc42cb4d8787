package standalone

import (
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/ingress"
)

func TestOverlaysAfterLeavingTheCluster(t *testing.T) {
	dir := t.TempDir()
	h := &Host{cfg: Config{StateDir: dir, NetnsDir: filepath.Join(dir, "netns"), Log: slog.New(slog.DiscardHandler)}}
	var err error
	if h.bridges, err = h.newBridges(); err != nil {
		t.Fatal(err)
	}
	h.SetCluster(new(ingress.Plane), new(ingress.Want))
	h.LeaveCluster(t.Context())
	if h.cluster.want.Load() != nil {
		t.Error("the cluster's subnets and ports are still reserved")
	}
	o := overlays{h}
	if err := o.Plug(t.Context(), ingress.Task{ID: "endpoint"}); !errdefs.IsUnavailable(err) {
		t.Errorf("Plug returned %v, want Unavailable", err)
	}
	if err := o.Release(t.Context(), "endpoint"); err != nil {
		t.Errorf("Release returned %v", err)
	}
}
