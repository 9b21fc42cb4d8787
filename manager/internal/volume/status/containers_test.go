package status

import (
	"slices"
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	"github.com/muster/muster/proto/lifecycle"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

func TestBindRows(t *testing.T) {
	container := func(source, project string, running bool) *containerspb.Container {
		task := &clusterpb.Task{Spec: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{
			Labels: map[string]string{composeProjectLabel: project},
			Mounts: []*clusterpb.Mount{{Source: &clusterpb.Mount_Bind{Bind: &clusterpb.BindMount{Source: source}}}},
		}}}}
		if running {
			task.Status = &clusterpb.TaskStatus{State: lifecycle.Running}
		}
		return &containerspb.Container{Task: task, Standalone: &standalonepb.Container{Name: "box"}}
	}
	ofTask := container("/srv/task", "", true)
	ofTask.Standalone = nil
	var got []string
	for _, row := range bindRows("w1", []*containerspb.Container{
		container("/srv/running", "", true), container("/srv/project", "shop", false), container("/srv/exited", "", false),
		container("/etc/localtime", "", true), ofTask,
	}) {
		if got = append(got, row.GetName()); !row.GetUnprotected() || !strings.Contains(row.GetGaps()[0], "container box on node w1") {
			t.Errorf("got %v", row)
		}
	}
	if want := []string{"/srv/project", "/srv/running"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestBindMountOptsOutOnlyWithAllItsWriters(t *testing.T) {
	writer := func(backup string) *containerspb.Container {
		mounts := []*clusterpb.Mount{{Target: "/d", Source: &clusterpb.Mount_Bind{Bind: &clusterpb.BindMount{Source: "/srv/data"}}}}
		labels := map[string]string{composeProjectLabel: "shop", "muster.backup": backup}
		task := &clusterpb.Task{Spec: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Labels: labels, Mounts: mounts}}}}
		return &containerspb.Container{Task: task, Standalone: &standalonepb.Container{Name: "box"}}
	}
	for other, want := range map[string]bool{"off": false, "external": false, "": true} {
		if rows := bindRows("w1", []*containerspb.Container{writer(other), writer("off")}); len(rows) != 1 || rows[0].GetUnprotected() != want {
			t.Errorf("with %q, the rows are %v", other, rows)
		}
	}
}
