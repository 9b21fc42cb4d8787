package logs

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/logprint"
	"github.com/muster/muster/cli/task"
	"github.com/muster/muster/client"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/pod"
)

// selection is the set of log sources. It is either a set of services, including their future tasks,
// or a fixed set of tasks.
type selection struct {
	conn     grpc.ClientConnInterface
	services []*clusterpb.Service
	tasks    []*clusterpb.Task
	names    task.Names
}

// find selects the service, or else the task, with that name or id.
func find(ctx context.Context, env *command.Env, name string) (*selection, error) {
	conn, err := env.Control()
	if err != nil {
		return nil, err
	}
	s := &selection{conn: conn}
	r, err := controlpb.NewServiceServiceClient(conn).GetService(ctx, &controlpb.GetServiceRequest{Service: name})
	if errdefs.IsNotFound(err) {
		t, err := s.getTask(ctx, name)
		if errdefs.IsNotFound(err) {
			return nil, fmt.Errorf("no service or task named %s: %w", name, errdefs.ErrNotFound)
		}
		s.tasks = []*clusterpb.Task{t}
		return s, err
	}
	if err != nil {
		return nil, err
	}
	return selectServices(ctx, conn, r.GetService())
}

// selectServices selects one or more services.
func selectServices(ctx context.Context, conn grpc.ClientConnInterface, services ...*clusterpb.Service) (s *selection, err error) {
	s = &selection{conn: conn, services: services}
	s.tasks, err = client.ListTasks(ctx, controlpb.NewTaskServiceClient(conn), &controlpb.ListTasksRequest{ServiceIds: s.serviceIDs()})
	if err != nil {
		return nil, fmt.Errorf("list tasks: %w", err)
	}
	return s, nil
}

func (s *selection) serviceIDs() (ids []string) {
	for _, svc := range s.services {
		ids = append(ids, svc.GetId())
	}
	return ids
}

func (s *selection) getTask(ctx context.Context, id string) (*clusterpb.Task, error) {
	r, err := controlpb.NewTaskServiceClient(s.conn).GetTask(ctx, &controlpb.GetTaskRequest{Task: id})
	return r.GetTask(), err
}

// resolve loads the names to show instead of IDs.
func (s *selection) resolve(ctx context.Context) (err error) {
	s.names, err = task.Resolve(ctx, controlpb.NewNodeServiceClient(s.conn))
	return err
}

// checkContainer rejects a container name that no selected service or task has. The subject parameter
// names the flag or argument for the error message.
func (s *selection) checkContainer(subject, name string) error {
	names := make(map[string]bool)
	add := func(spec *clusterpb.TaskSpec) {
		for _, c := range spec.GetContainers() {
			names[pod.ContainerName(c)] = true
		}
	}
	for _, svc := range s.services {
		add(svc.GetSpec().GetTask())
	}
	for _, t := range s.tasks {
		add(t.GetSpec())
	}
	if name != "" && !names[name] {
		return command.Misusef("%s %q: must be one of %s", subject, name, strings.Join(slices.Sorted(maps.Keys(names)), ", "))
	}
	return nil
}

// show prints the logs.
func (s *selection) show(ctx context.Context, env *command.Env, opts *options) error {
	known := make(map[string]*clusterpb.Task)
	for _, t := range s.tasks {
		known[t.GetId()] = t
	}
	opts.part.Details = opts.Details
	request := &controlpb.SubscribeLogsRequest{Options: &opts.part, ServiceIds: s.serviceIDs()}
	if len(s.services) == 0 {
		request.TaskIds = slices.Sorted(maps.Keys(known))
	}
	printer := &logprint.Printer{Out: env.Out, Err: env.Err, Options: opts.Options, Names: s.names, Tasks: known, Lookup: s.getTask}
	err := Copy(ctx, controlpb.NewLogServiceClient(s.conn), printer, request)
	if ctx.Err() != nil {
		return &command.StatusError{Status: command.ExitInterrupted, Err: context.Canceled}
	}
	if err != nil {
		return fmt.Errorf("read logs of %s: %w", opts.target, err)
	}
	return nil
}
