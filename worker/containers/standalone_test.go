package containers

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/task"
)

type fixedStandalone []*standalonepb.Container

func (all fixedStandalone) List() []*standalonepb.Container { return all }

func (all fixedStandalone) Watch(id string) (*standalonepb.Container, <-chan struct{}, error) {
	if i := slices.IndexFunc(all, func(c *standalonepb.Container) bool { return c.GetId() == id }); i >= 0 {
		return all[i], nil, nil
	}
	return nil, nil, errdefs.ErrNotFound
}

func (fixedStandalone) EtcDir(*standalonepb.Container) string { return "" }

func (fixedStandalone) Task(c *standalonepb.Container) *clusterpb.Task {
	return &clusterpb.Task{
		Id: c.GetId(), Status: &clusterpb.TaskStatus{},
		Spec: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "busybox", Env: []string{"ON={{.Node.Hostname}}"}}}},
	}
}

func TestStandaloneContainers(t *testing.T) {
	full := func(prefix string) string { return prefix + strings.Repeat("0", 64-len(prefix)) }
	own := runningTask("abtask", "here", "cd")
	controllers := map[string]*task.Controller{
		"abtask": task.New(task.Config{Log: slog.New(slog.DiscardHandler)}, &dispatchpb.TaskAssignment{Task: own}, own.GetStatus()),
	}
	all := fixedStandalone{{Id: full("ab1"), Name: full("cd2")}, {Id: full("cd2"), Name: "ab1"}, {Id: full("cd3"), Name: "abt"}}
	member := &Server{NodeID: "here", Controllers: func() map[string]*task.Controller { return controllers }, Standalone: all}
	for name, want := range map[string]string{
		full("cd2"): "here cd2", "ab1": "here cd2", "abt": "here cd3", "ab10": "here ab1", "cd3": "here cd3",
		"abta": "here abtask", "cd": "here abtask", "ab": "ambiguous", "db": "no container",
	} {
		r, err := member.LocateContainer(t.Context(), &containerspb.LocateContainerRequest{Name: name})
		if got := fmt.Sprint(r.GetNodeId(), " ", r.GetContainerId(), " ", err); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
	list, err := (&Server{NodeName: "n1", Standalone: all}).ListContainers(t.Context(), &containerspb.ListContainersRequest{})
	if err != nil || len(list.GetContainers()) != len(all) {
		t.Fatalf("without a cluster: %v, %v", list, err)
	}
	if c := list.GetContainers()[0]; c.GetStandalone() != all[0] || !slices.Contains(c.GetTask().GetSpec().GetContainers()[0].GetEnv(), "ON={{.Node.Hostname}}") {
		t.Errorf("the first container is %v, want %v with its variable as written", c, all[0])
	}
}
