package volumes

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/volume"
)

func ensureLocal(t *testing.T, s *Store, want *clusterpb.VolumeSpec) {
	t.Helper()
	if created, err := (Local{s}).Ensure(t.Context(), want); !created || err != nil {
		t.Fatalf("Ensure(%v) = %t, %v", want, created, err)
	}
}

func TestLocalVolumeLifecycle(t *testing.T) {
	s := open(t)
	l := Local{s}
	var actions []string
	s.Publish = func(e *eventspb.Event) { actions = append(actions, e.GetAction()+" "+e.GetId()) }
	ensureLocal(t, s, &clusterpb.VolumeSpec{Name: "data", Labels: map[string]string{"a": "1"}})
	if created, err := l.Ensure(t.Context(), &clusterpb.VolumeSpec{Name: "data"}); created || err != nil {
		t.Errorf("second Ensure = %t, %v", created, err)
	}
	if list, err := l.List(); err != nil || len(list) != 1 || list[0].GetSpec().GetLabels()["a"] != "1" || !exists(list[0].GetMountpoint()) {
		t.Errorf("List = %v, %v", list, err)
	}
	if err := l.Remove("./data"); !errdefs.IsNotFound(err) {
		t.Errorf("removing a path: %v", err)
	}
	must(t, l.Remove("data"))
	if _, err := l.Get("data"); !errdefs.IsNotFound(err) {
		t.Errorf("after the removal: %v", err)
	}
	if want := []string{"create data", "destroy data"}; !slices.Equal(actions, want) {
		t.Errorf("events = %v, want %v", actions, want)
	}
}

func TestReferencedVolumeIsKept(t *testing.T) {
	s := open(t)
	s.Containers = func(string) []string { return []string{"db"} }
	want, container := &clusterpb.VolumeSpec{Name: "data"}, id.NewStandalone()
	ensureLocal(t, s, want)
	if err := (Local{s}).Remove("data"); !errdefs.IsFailedPrecondition(err) || !strings.Contains(err.Error(), "container db") {
		t.Errorf("Remove: %v, want an error that names the container", err)
	}
	must(t, s.named("data").handOver())
	acquireVolume(t, s, container, 0, named("data"))
	for _, own := range []bool{false, true} {
		if err := (Server{Store: s, Standalone: own}).check("data", false); err == nil || strings.Contains(err.Error(), "container db") != own {
			t.Errorf("backup check with Standalone=%t: %v", own, err)
		}
	}
	removal := []*clusterpb.Volume{{Spec: want, Removed: true}}
	must(t, s.Order(removal))
	release(t, s, container)
	must(t, s.Order(removal))
	if !exists(s.named("data").data()) {
		t.Error("an order removed the volume of a stopped container")
	}
}

func TestStandaloneVolumeOutlivesRemovalOrder(t *testing.T) {
	s := open(t)
	a, want, container := NewAgent(s, "n", nil, nil), &clusterpb.VolumeSpec{Name: "data"}, id.NewStandalone()
	ensureLocal(t, s, want)
	acquireVolume(t, s, container, 0, named("data"))
	order := func(reported int, list ...*clusterpb.Volume) {
		t.Helper()
		must(t, a.Order(list))
		select {
		case <-a.Changed():
		default:
			t.Errorf("the order %v caused no report", list)
		}
		if stored, err := a.Held(); err != nil || len(stored) != reported {
			t.Errorf("after the order %v, the node reports %v, %v", list, stored, err)
		}
	}
	removal := &clusterpb.Volume{Spec: want, Removed: true}
	order(0, removal)
	release(t, s, container)
	order(0, removal)
	order(1)
}

func TestTaskTakesOverStandaloneVolume(t *testing.T) {
	s := open(t)
	must(t, s.Order(nil))
	ensureLocal(t, s, &clusterpb.VolumeSpec{Name: "data"})
	for _, step := range []struct {
		user                string
		file                string
		hasData, standalone bool
	}{{id.NewStandalone(), "", false, true}, {id.NewStandalone(), "rows", true, true}, {"task", "", true, false}} {
		if at := acquireVolume(t, s, step.user, 0, named("data")); step.file != "" {
			write(t, at, step.file, "")
		}
		release(t, s, step.user)
		if stored, err := s.Held(); err != nil || volume.HasData(stored[0]) != step.hasData || stored[0].GetStandalone() != step.standalone {
			t.Errorf("after a mount by %s, the node reports %v, %v", step.user, stored, err)
		}
	}
	if err := (Local{s}).Remove("data"); !errdefs.IsFailedPrecondition(err) {
		t.Errorf("removing a service's volume in a cluster: %v", err)
	}
	Local{s}.Leave()
	must(t, Local{s}.Remove("data"))
}

func TestEnsureFollowsOrders(t *testing.T) {
	s := open(t)
	defined := &clusterpb.VolumeSpec{Name: "data", Options: map[string]string{"type": "tmpfs", "device": "tmpfs"}}
	must(t, s.Order([]*clusterpb.Volume{{Spec: defined}, {Spec: &clusterpb.VolumeSpec{Name: "old"}, Removed: true}}))
	ensureLocal(t, s, &clusterpb.VolumeSpec{Name: "data"})
	if v, err := (Local{s}).Get("data"); err != nil || v.GetSpec().GetOptions()["type"] != "tmpfs" {
		t.Errorf("the volume is %v, %v; want the cluster's options", v, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if created, err := (Local{s}).Ensure(ctx, &clusterpb.VolumeSpec{Name: "old"}); created || err == nil {
		t.Errorf("Ensure during a removal = %t, %v", created, err)
	}
}

func TestAnonymousVolumesAreNotReported(t *testing.T) {
	s := open(t)
	ensureLocal(t, s, &clusterpb.VolumeSpec{Name: "data"})
	ensureLocal(t, s, &clusterpb.VolumeSpec{Name: id.NewStandalone(), Labels: map[string]string{AnonymousLabel: ""}})
	if stored, err := NewAgent(s, "n", nil, nil).Held(); err != nil || len(stored) != 1 || stored[0].GetSpec().GetName() != "data" {
		t.Errorf("the node reports %v, %v", stored, err)
	}
}
