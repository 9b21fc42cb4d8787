package service

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/task/oneoff"
	"github.com/muster/muster/internal/volume/policy/snapshothook"
	"github.com/muster/muster/manager/api/lookup"
	"github.com/muster/muster/manager/api/once"
	"github.com/muster/muster/manager/internal/volume/split"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// These limits remove a one-off job that its client has left behind.
const oneOffTTL, oneOffTimeout = 30 * time.Second, 7 * 24 * time.Hour

// createOneOff returns the change that creates a one-off job. The request supplies only the name, the source and the
// command. See internal/task/oneoff/DESIGN.md.
func createOneOff(ctx context.Context, st *state.State, request *clusterpb.ServiceSpec) (*raftpb.Change, error) {
	source, err := lookup.Service(st, oneoff.Source(request))
	if err != nil {
		return nil, err
	}
	name, want := source.GetSpec().GetName(), oneOffSpec(source.GetSpec(), request)
	if oneoff.Stem(request.GetName()) != name {
		return nil, errtext.Invalidf("the name of a service with the label %s must begin with %s", oneoff.Label, name+oneoff.Infix)
	}
	if node := dataNode(st, source); node != "" {
		want.Task.Placement.Constraints = append(want.Task.Placement.Constraints, "node.id=="+node)
	}
	obstacle := checkOneOffSource(st, source)
	if err := SettleWithFiles(st, nil, source.GetFiles(), want); err != nil {
		return nil, cmp.Or(obstacle, err)
	}
	main := pod.Main(want.GetTask())
	want.Labels, main.Labels = oneOffLabels(want.GetLabels(), name), oneOffLabels(main.GetLabels(), name)
	want.Labels[oneoff.StorageLabel] = strings.Join(spec.SingleWriterStorage(source.GetSpec()), "\n")
	main.Command = slices.Concat([]string{oneoff.Command}, main.GetCommand())
	change := state.PutService(&raftpb.PutService{Id: id.New(), Spec: want, Images: source.GetImages(), Files: source.GetFiles()})
	if obstacle == nil {
		return change, nil
	}
	// The remedy of an obstacle can stop the service, and is useless to a caller who would be denied afterwards.
	if _, err := once.DryRun(ctx, st, func(*state.State) (*raftpb.Change, error) { return change, nil }); errdefs.IsPermissionDenied(err) {
		return nil, err
	}
	return nil, obstacle
}

// checkOneOffSource rejects a service that cannot have a one-off task now.
func checkOneOffSource(st *state.State, source *clusterpb.Service) error {
	s := source.GetSpec()
	storage := strings.Join(spec.SingleWriterStorage(s), " and ")
	isActive := func(t *clusterpb.Task) bool {
		n, assigned := st.Node(t.GetNodeId())
		return !lifecycle.Ended(t.GetStatus().GetState()) && (lifecycle.Wanted(t) || assigned && !lifecycle.Down(n))
	}
	isPerService := func(m *clusterpb.Mount) bool {
		location := m.GetVolume().GetVolume().GetName() + m.GetVolume().GetSubpath() + m.GetBind().GetSource()
		return strings.Contains(location, ".Service.")
	}
	const maxName = 52 // leaves room for the job's suffix in a DNS label
	useExec := `use "muster exec -it ` + s.GetName() + ` COMMAND"`
	if owner := stack.Of(s); owner != "" {
		useExec = `use "muster stack exec --stack ` + owner + " " + strings.TrimPrefix(s.GetName(), owner+"_") + ` COMMAND"`
	}
	switch others := oneoff.Of(st, source); {
	case kubename.Owner(s.GetLabels()) != "":
		return errtext.Preconditionf(`service %s belongs to a Kubernetes object: use "kubectl run" or "kubectl exec"`, s.GetName())
	case len(s.GetName()) > maxName:
		return errtext.Preconditionf("a one-off task needs a service name of at most %d characters: %s", maxName, useExec)
	case slices.ContainsFunc(pod.Mounts(s.GetTask()), isPerService):
		return errtext.Preconditionf("a mount of service %s has a .Service template, so a one-off task would get other data: %s", s.GetName(), useExec)
	case storage != "" && slices.ContainsFunc(slices.Collect(st.TasksOf(source.GetId())), isActive):
		return errtext.Preconditionf(`service %s writes to %s, and a second writer can corrupt data: %s, or run "muster service scale %[1]s=0" and wait for its tasks to stop`,
			s.GetName(), storage, useExec)
	case storage != "" && len(others) > 0:
		return errtext.Preconditionf(`another one-off task writes to %s: wait for it, or run "muster service rm %s"`, storage, others[0].GetSpec().GetName())
	}
	return feature.OneOffTasks.Require(st.Cluster(), "a one-off task")
}

// oneOffSpec returns a job with the source's task, less the settings that apply only to a server or to its replicas.
func oneOffSpec(source, request *clusterpb.ServiceSpec) *clusterpb.ServiceSpec {
	t := proto.CloneOf(source.GetTask())
	t.Restart = &clusterpb.RestartPolicy{Condition: clusterpb.RestartPolicy_CONDITION_NONE}
	t.Placement = &clusterpb.Placement{Constraints: t.GetPlacement().GetConstraints(), Tolerations: t.GetPlacement().GetTolerations()}
	t.Log = nil
	for _, a := range t.GetNetworks() {
		a.Aliases, a.Addresses = nil, nil
	}
	for _, c := range t.GetContainers() {
		c.Labels = maps.Collect(maps.All(c.GetLabels()))                           // never nil
		c.Labels[snapshothook.PreLabel], c.Labels[snapshothook.PostLabel] = "", "" // also overrides the image's hooks
	}
	main, given := pod.Main(t), pod.Main(request.GetTask())
	main.Health = &clusterpb.HealthCheck{Test: []string{"NONE"}}
	main.Readiness, main.Startup, main.PostStart, main.PreStop = nil, nil, nil, nil
	main.Init, main.Tty, main.Stdin = new(true), false, false
	main.StopSignal, main.DrainTimeout = "SIGTERM", durationpb.New(0)
	if len(given.GetCommand()) > 0 {
		main.Command, main.Args = given.GetCommand(), nil
	}
	return &clusterpb.ServiceSpec{
		Name: request.GetName(), Labels: source.GetLabels(), Task: spec.WithArgs(t, given.GetArgs()), AllowFrom: source.GetAllowFrom(),
		Mode: &clusterpb.ServiceSpec_ReplicatedJob{ReplicatedJob: &clusterpb.ReplicatedJobMode{Completions: 1}},
		Job:  &clusterpb.JobPolicy{Ttl: durationpb.New(oneOffTTL), RunTimeout: durationpb.New(oneOffTimeout)},
	}
}

// oneOffLabels marks a copy of the source's labels. It omits those that would make Traefik send requests to the task.
func oneOffLabels(inherited map[string]string, source string) map[string]string {
	labels := map[string]string{oneoff.Label: source}
	maps.Copy(labels, inherited)
	maps.DeleteFunc(labels, func(key, _ string) bool { return strings.HasPrefix(key, "traefik.") })
	return labels
}

// dataNode returns the ID of a node that has the data of a service's mounts, or "" if the scheduler can choose.
func dataNode(st *state.State, svc *clusterpb.Service) string {
	task := svc.GetSpec().GetTask()
	for t := range st.TasksOf(svc.GetId()) {
		if len(pod.Mounts(task)) > 0 && lifecycle.Serving(t) {
			return t.GetNodeId()
		}
	}
	data := split.For(st, svc)
	for _, storage := range data.Of(&clusterpb.Task{Slot: 1, Spec: task}) {
		if nodes := data.Nodes(storage); storage.Volume == "" && len(nodes) > 0 {
			return nodes[0]
		}
	}
	return ""
}
