package volumes

import (
	"strings"
	"testing"

	"github.com/muster/muster/internal/volume/freeze"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
)

// The store finds this method by a type assertion.
var _ assessor = (*freeze.Freezer)(nil)

func TestReportHasTheGroupsOfContainers(t *testing.T) {
	withSnapshotNode(t, func(n *snapshotNode) {
		expect := func(want string) {
			t.Helper()
			list, err := n.Store.Held()
			n.must(err)
			n.Store.markContainerGroups(list)
			var got []string
			for _, v := range list {
				got = append(got, v.GetSpec().GetName()+":"+v.GetContainerGroup())
			}
			if strings.Join(got, " ") != want {
				t.Errorf("the groups are %v, want %s", got, want)
			}
		}
		expect("config: data:data wal:data")
		n.Store.Users.ContainerExited(n.writer)
		expect("config: data:data wal:data")
		// A task takes over one volume. The managers have their own record of tasks.
		n.Store.Users.byID["reader"].Volumes["data"] = true
		expect("config: data: wal:")
	})
}

func TestContainerThatIsNotFrozenGetsAWarning(t *testing.T) {
	withSnapshotNode(t, func(n *snapshotNode) {
		n.must(n.Store.Order([]*clusterpb.Volume{{Spec: &clusterpb.VolumeSpec{Name: "data", Labels: map[string]string{"muster.standby": "w2"}}}}))
		for _, tt := range []struct {
			volume, freeze string
			readOnly, want bool
		}{{"data", "false", false, true}, {"data", "true", false, false}, {"data", "false", true, false}, {"wal", "false", false, false}} {
			c := &clusterpb.ContainerSpec{
				Labels: map[string]string{"muster.snapshot.freeze": tt.freeze},
				Mounts: []*clusterpb.Mount{{ReadOnly: tt.readOnly, Source: &clusterpb.Mount_Volume{Volume: named(tt.volume)}}},
			}
			got := n.Store.Users.Warnings(t.Context(), &clusterpb.Task{Id: id.NewStandalone(), Spec: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{c}}})
			if strings.Contains(strings.Join(got, "\n"), "its standby may be torn") != tt.want {
				t.Errorf("%+v: %q", tt, got)
			}
		}
	})
}
