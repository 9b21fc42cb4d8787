package targets

import (
	"cmp"
	"context"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	insidepb "github.com/muster/muster/proto/inside/v1"
)

// lookups returns the same objects for every name. For an empty field it returns err, or NotFound.
type lookups struct {
	containerID, serviceName, taskID string
	err                              error
}

func (l lookups) errUnless(found string) error {
	if found != "" {
		return nil
	}
	return cmp.Or[error](l.err, errdefs.ErrNotFound)
}

func (l lookups) LocateContainer(context.Context, *containerspb.LocateContainerRequest) (*containerspb.LocateContainerResponse, error) {
	return &containerspb.LocateContainerResponse{ContainerId: l.containerID}, l.errUnless(l.containerID)
}

func (l lookups) Service(context.Context, string) (*clusterpb.Service, error) {
	return &clusterpb.Service{Spec: &clusterpb.ServiceSpec{Name: l.serviceName}}, l.errUnless(l.serviceName)
}

func (l lookups) Task(context.Context, string) (*clusterpb.Task, error) {
	return &clusterpb.Task{Id: l.taskID}, l.errUnless(l.taskID)
}

func TestPrecedence(t *testing.T) {
	own := strings.Repeat("ab", 32)
	for title, tt := range map[string]struct {
		name                       string
		lookups                    lookups
		readOnly, container, fails bool
	}{
		"only a container":        {name: "db", lookups: lookups{containerID: own}, container: true},
		"empty name":              {lookups: lookups{containerID: own}},
		"container of a task":     {name: "db", lookups: lookups{containerID: "dbtask"}},
		"service name":            {name: "db", lookups: lookups{containerID: own, serviceName: "db"}},
		"task name":               {name: "db.1", lookups: lookups{containerID: own, taskID: "task"}},
		"task ID":                 {name: "task", lookups: lookups{containerID: own, taskID: "task"}},
		"name before ID prefixes": {name: "db", lookups: lookups{containerID: own, serviceName: "web", taskID: "dbtask"}, container: true},
		"prefix of a task's ID":   {name: "ab", lookups: lookups{containerID: own, taskID: "abtask"}},
		"ambiguous prefix":        {name: "ab", lookups: lookups{containerID: own, err: errdefs.ErrInvalidArgument}},
		"no cluster":              {name: "db", lookups: lookups{containerID: own, err: call.ErrNoCluster()}, container: true},
		"locked":                  {name: "db", lookups: lookups{containerID: own, err: call.ErrLocked()}, fails: true},
		"locked, read-only":       {name: "db", lookups: lookups{containerID: own, err: call.ErrLocked()}, readOnly: true, container: true},
		"locked, full ID":         {name: own, lookups: lookups{containerID: own, err: call.ErrLocked()}, container: true},
	} {
		r, err := Resolve(t.Context(), tt.lookups, tt.lookups, &insidepb.ResolveTargetsRequest{Names: []string{tt.name}, ReadOnly: tt.readOnly})
		if (len(r.GetContainers()) > 0) != tt.container || (err != nil) != tt.fails {
			t.Errorf("%s: %v, %v", title, r, err)
		}
	}
}
