package decode

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/internal/api/ingressview"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// Previous returns the spec of s before its last update. Docker shows this spec as PreviousSpec and
// rolls back to it. Previous returns nil if s was never updated or the update was rolled back
// automatically.
func Previous(s *clusterpb.Service) *clusterpb.SpecRecord {
	if s.GetRepeatedSpec() {
		return rollout.Present(s)
	}
	return rollout.Previous(s)
}

// ShowService returns s in Docker's format. If defaults is set, unset policies are shown with their
// effective values.
func ShowService(s *clusterpb.Service, networks Networks, defaults bool) swarm.Service {
	ours := docker.ServiceOf(s)
	out := swarm.Service{
		ID: ours.ID, Meta: ours.Meta, Spec: clientSpec(ours.Spec, rollout.Present(s), defaults),
		Endpoint: swarm.Endpoint{Ports: plainPorts(ours.Endpoint.Ports), VirtualIPs: ours.Endpoint.VirtualIPs},
	}
	out.Endpoint.Spec = orZero(out.Spec.EndpointSpec)
	if named := out.Endpoint.Spec.Ports; len(named) == len(out.Endpoint.Ports) {
		for i, p := range named {
			out.Endpoint.Ports[i].Name = p.Name
		}
	}
	networks.useIDs(out.Spec.TaskTemplate.Networks)
	if previous := Previous(s); previous != nil {
		out.PreviousSpec = new(showSpec(previous))
		networks.useIDs(out.PreviousSpec.TaskTemplate.Networks)
	}
	if ours.JobStatus != nil {
		out.JobStatus = &ours.JobStatus.JobStatus
	}
	// Docker clears the rollout status on the next update, so hide a finished rollout after a later change.
	// Otherwise Docker's CLI would take "completed" as the result of a scale, and would not wait for replicas.
	if u := s.GetUpdate(); !rollout.IsOver(u.GetState()) || u.GetVersion() >= s.GetVersion() {
		out.UpdateStatus = ours.UpdateStatus
	}
	// A paused rollout stays paused after a scale. If the status were hidden, Docker's CLI would wait forever for
	// every task to be up to date. With the status shown, the CLI fails and prints this message. The message must
	// therefore make clear that the scale succeeded.
	if u := s.GetUpdate(); rollout.IsPaused(u.GetState()) && u.GetVersion() < s.GetVersion() {
		out.UpdateStatus.Message = "the last change was applied, but an earlier rollout is still paused: " + u.GetMessage()
	}
	return out
}

// stateMessages are Swarm's status messages, where they differ from the state's name. Every task in Swarm has one.
var stateMessages = map[swarm.TaskState]string{
	swarm.TaskStateNew: "created", swarm.TaskStateReady: "prepared", swarm.TaskStateRunning: "started", swarm.TaskStateComplete: "finished",
}

// ShowTask returns t in Docker's format.
func ShowTask(t *clusterpb.Task, networks Networks) swarm.Task {
	ours := docker.TaskOf(t, networks.byID)
	out := ours.Task
	out.Name, out.Spec = "", plainTaskSpec(ours.Spec, t.GetSpec(), false)
	networks.useIDs(out.Spec.Networks)
	out.Status.Message = cmp.Or(out.Status.Message, stateMessages[out.Status.State], string(out.Status.State))
	// The progress display of Docker's CLI identifies global tasks by node, and numbers job slots from 0.
	out.NodeID = cmp.Or(out.NodeID, t.GetSlotNodeId())
	if t.GetRun() > 0 && out.Slot > 0 {
		out.Slot--
	}
	out.NetworksAttachments = ingressview.Attachments(t, out.NetworksAttachments, networks.byID)
	return out
}

// ShowTaskSpec returns the spec of t in the notation of the request that created or updated its service. forms are the
// service's forms, newest first. The result uses the first form that has the task's image, or else the newest.
func ShowTaskSpec(t *clusterpb.Task, networks Networks, forms []*clusterpb.DockerForm) swarm.TaskSpec {
	r := &clusterpb.SpecRecord{
		Spec: &clusterpb.ServiceSpec{Task: t.GetSpec()}, Images: t.GetImages(), Files: t.GetFiles(), Restarts: t.GetRestarts(),
	}
	if len(forms) > 0 {
		i := slices.IndexFunc(forms, func(f *clusterpb.DockerForm) bool { return hasImageOf(f, r) })
		r.DockerForm = proto.CloneOf(forms[max(i, 0)])
		maps.DeleteFunc(r.GetDockerForm().GetFields(), func(path string, _ []byte) bool { return !strings.HasPrefix(path, "TaskTemplate.") })
	}
	out := showSpec(r).TaskTemplate
	networks.useIDs(out.Networks)
	return out
}

// showSpec returns r in Docker's format, with networks referenced by name.
func showSpec(r *clusterpb.SpecRecord) swarm.ServiceSpec {
	return clientSpec(docker.ServiceSpecOf(r.GetSpec(), r.GetImages(), r.GetFiles(), r.GetRestarts()), r, false)
}

// clientSpec returns the spec that an Engine API client reads. s is the result of converting r to Docker's format.
func clientSpec(s docker.ServiceSpec, r *clusterpb.SpecRecord, defaults bool) swarm.ServiceSpec {
	out := plainSpec(s, r.GetSpec(), defaults)
	if r.GetDockerForm() == nil {
		return out
	}
	if !defaults {
		omitDefaults(&out, r.GetSpec())
		return asSent(out, r)
	}
	out = asSent(out, r)
	insertEmpty(&out.TaskTemplate)
	return out
}

func plainSpec(s docker.ServiceSpec, written *clusterpb.ServiceSpec, defaults bool) swarm.ServiceSpec {
	out := swarm.ServiceSpec{
		Annotations:  s.Annotations,
		TaskTemplate: plainTaskSpec(s.TaskTemplate, written.GetTask(), defaults),
		Mode:         s.Mode,
		EndpointSpec: &swarm.EndpointSpec{Mode: s.EndpointSpec.Mode, Ports: plainPorts(s.EndpointSpec.Ports)},
	}
	if defaults || written.GetUpdate() != nil {
		out.UpdateConfig = plainUpdateConfig(s.UpdateConfig)
	}
	if defaults || written.GetRollback() != nil {
		out.RollbackConfig = plainUpdateConfig(s.RollbackConfig)
	}
	return out
}

func plainUpdateConfig(u *docker.UpdateConfig) *swarm.UpdateConfig {
	if u == nil {
		return nil
	}
	out := u.UpdateConfig
	out.Parallelism, out.Monitor = *u.Parallelism, *u.Monitor
	return &out
}

func plainPorts(list []docker.PortConfig) (out []swarm.PortConfig) {
	for _, p := range list {
		out = append(out, p.PortConfig)
	}
	return out
}

func plainTaskSpec(t docker.TaskSpec, written *clusterpb.TaskSpec, defaults bool) swarm.TaskSpec {
	out := swarm.TaskSpec{
		ContainerSpec: plainContainerSpec(t.ContainerSpec, pod.Main(written), defaults),
		Resources:     &t.Resources.ResourceRequirements,
		Placement:     &t.Placement.Placement,
		LogDriver:     t.LogDriver,
		ForceUpdate:   t.ForceUpdate,
		Runtime:       t.Runtime,
	}
	out.Resources.Limits = &t.Resources.Limits.Limit
	if defaults || written.GetRestart() != nil {
		out.RestartPolicy = &t.RestartPolicy.RestartPolicy
	}
	for _, a := range t.Networks {
		out.Networks = append(out.Networks, a.NetworkAttachmentConfig)
	}
	return out
}

func plainContainerSpec(c docker.ContainerSpec, written *clusterpb.ContainerSpec, defaults bool) *swarm.ContainerSpec {
	out := c.ContainerSpec
	// Show the image name as it was written, because Ansible compares the part before the @ with the name that
	// Ansible sent.
	if !strings.HasPrefix(out.Image, written.GetImage()+"@") {
		out.Image = written.GetImage()
	}
	if !defaults && written.StopGracePeriod == nil {
		out.StopGracePeriod = nil
	}
	if h := c.Healthcheck; h != nil && h.HTTP == "" && h.TCP == 0 {
		out.Healthcheck = &h.HealthConfig
	}
	out.Privileges, out.Mounts = showPrivileges(written), nil
	for i, m := range written.GetMounts() {
		if m.GetPod() == nil {
			out.Mounts = append(out.Mounts, c.Mounts[i])
		}
	}
	for _, ref := range c.Secrets {
		out.Secrets = append(out.Secrets, &ref.SecretReference)
	}
	for _, ref := range c.Configs {
		out.Configs = append(out.Configs, &ref.ConfigReference)
	}
	return &out
}

func showPrivileges(c *clusterpb.ContainerSpec) *swarm.Privileges {
	out := swarm.Privileges{NoNewPrivileges: c.GetNoNewPrivileges()}
	switch profile := c.GetSeccomp(); profile {
	case "":
	case spec.Unconfined:
		out.Seccomp = &swarm.SeccompOpts{Mode: swarm.SeccompModeUnconfined}
	default:
		out.Seccomp = &swarm.SeccompOpts{Mode: swarm.SeccompModeCustom, Profile: []byte(profile)}
	}
	if c.GetApparmor() == spec.Unconfined {
		out.AppArmor = &swarm.AppArmorOpts{Mode: swarm.AppArmorModeDisabled}
	}
	if out == (swarm.Privileges{}) {
		return nil
	}
	return &out
}
