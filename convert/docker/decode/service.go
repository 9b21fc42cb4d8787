package decode

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/logdriver"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/proto/spec"
)

// roleConstraint captures the operator and the value of a constraint on the node's role.
var roleConstraint = lazyregexp.New(`^\s*(?i:node\.role)\s*([=!]=)\s*([\w-]+)\s*$`)

// ServiceSpec is the body of a request that creates or updates a service. The caller has replaced
// network IDs with names, and has checked the IDs of secrets and configs.
type ServiceSpec struct {
	swarm.ServiceSpec
	// Networks is the field that old clients use. TaskTemplate.Networks takes precedence.
	Networks []swarm.NetworkAttachmentConfig
}

func (s ServiceSpec) attachments() []swarm.NetworkAttachmentConfig {
	if len(s.TaskTemplate.Networks) == 0 {
		return s.Networks
	}
	return s.TaskTemplate.Networks
}

// CreateService returns the request that creates the service, and warnings for the user.
func CreateService(s ServiceSpec) (*controlpb.CreateServiceRequest, []string, error) {
	var r reader
	request := &controlpb.CreateServiceRequest{Spec: serviceSpec(&r, s), Platforms: platforms(s), AllowUnresolved: true}
	if r.err == nil {
		request.DockerForm = serviceForm(s, 0)
	}
	return request, r.warnings, r.err
}

func serviceSpec(r *reader, s ServiceSpec) *clusterpb.ServiceSpec {
	if len(s.TaskTemplate.Networks) > 0 && len(s.Networks) > 0 {
		r.warn("Networks", "ignored because TaskTemplate.Networks is set")
	}
	s.TaskTemplate.Networks = s.attachments()
	endpoint := orZero(s.EndpointSpec)
	out := &clusterpb.ServiceSpec{
		Name:         s.Name,
		Labels:       s.Labels,
		Task:         taskSpec(r, s.TaskTemplate),
		Update:       updateConfig(r, "UpdateConfig", s.UpdateConfig),
		Rollback:     updateConfig(r, "RollbackConfig", s.RollbackConfig),
		EndpointMode: enum[clusterpb.ServiceSpec_EndpointMode](r, "EndpointSpec.Mode", endpoint.Mode),
		Ports:        ports(r, endpoint.Ports),
	}
	setMode(r, out, s.Mode)
	dropIneffective(r, out)
	return out
}

// dropIneffective removes settings that have no effect in combination with other settings. Docker accepts and
// ignores them, but the managers would reject them.
func dropIneffective(r *reader, s *clusterpb.ServiceSpec) {
	if p := s.GetTask().GetPlacement(); spec.IsGlobal(s) && (len(p.GetSpread()) > 0 || p.GetMaxPerNode() > 0) {
		r.warn("Placement", "Preferences and MaxReplicas are ignored: a global service has one task on each node")
		s.Task.Placement = orNil(&clusterpb.Placement{Constraints: p.GetConstraints()})
	}
	if network.Instead(s.GetTask()) == network.Host && slices.ContainsFunc(s.GetPorts(), port.HasHostMode) {
		r.warn("EndpointSpec.Ports", "host-mode ports are ignored: with network host, tasks listen on the node's ports")
		s.Ports = slices.DeleteFunc(s.GetPorts(), port.HasHostMode)
	}
}

// setMode applies Docker's defaults. A service has one replica. A job runs one task at a time, and its number of
// completions equals its concurrency.
func setMode(r *reader, out *clusterpb.ServiceSpec, m swarm.ServiceMode) {
	one := new(uint64(1))
	switch m {
	case swarm.ServiceMode{Replicated: m.Replicated}:
		out.Mode = &clusterpb.ServiceSpec_Replicated{Replicated: &clusterpb.ReplicatedMode{
			Replicas: count(r, "Mode.Replicated.Replicas", *cmp.Or(orZero(m.Replicated).Replicas, one)),
		}}
	case swarm.ServiceMode{Global: m.Global}:
		out.Mode = &clusterpb.ServiceSpec_Global{Global: &clusterpb.GlobalMode{}}
	case swarm.ServiceMode{ReplicatedJob: m.ReplicatedJob}:
		concurrent := cmp.Or(m.ReplicatedJob.MaxConcurrent, one)
		out.Mode = &clusterpb.ServiceSpec_ReplicatedJob{ReplicatedJob: &clusterpb.ReplicatedJobMode{
			MaxConcurrent: count(r, "Mode.ReplicatedJob.MaxConcurrent", *concurrent),
			Completions:   count(r, "Mode.ReplicatedJob.TotalCompletions", *cmp.Or(m.ReplicatedJob.TotalCompletions, concurrent)),
		}}
	case swarm.ServiceMode{GlobalJob: m.GlobalJob}:
		out.Mode = &clusterpb.ServiceSpec_GlobalJob{GlobalJob: &clusterpb.GlobalJobMode{}}
	default:
		r.reject("Mode", "set only one of Replicated, Global, ReplicatedJob and GlobalJob")
	}
}

func updateConfig(r *reader, field string, u *swarm.UpdateConfig) *clusterpb.UpdateConfig {
	if u == nil {
		return nil
	}
	// Convert via decimal text: 0.7 as a float32 is slightly below 0.7, and would not allow 7 failures out of 10.
	ratio, _ := strconv.ParseFloat(strconv.FormatFloat(float64(u.MaxFailureRatio), 'g', -1, 32), 64)
	return &clusterpb.UpdateConfig{
		Parallelism:     new(count(r, field+".Parallelism", u.Parallelism)),
		Delay:           duration(u.Delay),
		FailureAction:   enum[clusterpb.UpdateConfig_FailureAction](r, field+".FailureAction", u.FailureAction),
		Monitor:         duration(u.Monitor),
		MaxFailureRatio: ratio,
		Order:           enum[clusterpb.UpdateConfig_Order](r, field+".Order", u.Order),
	}
}

func ports(r *reader, list []swarm.PortConfig) (out []*clusterpb.Port) {
	for _, p := range list {
		setPortDefaults(&p)
		out = append(out, &clusterpb.Port{
			Protocol:  enum[clusterpb.Port_Protocol](r, "Ports.Protocol", p.Protocol),
			Mode:      enum[clusterpb.Port_Mode](r, "Ports.PublishMode", p.PublishMode),
			Target:    p.TargetPort,
			Published: p.PublishedPort,
		})
	}
	return out
}

func setPortDefaults(p *swarm.PortConfig) {
	p.Protocol, p.PublishMode = cmp.Or(p.Protocol, "tcp"), cmp.Or(p.PublishMode, swarm.PortConfigPublishModeIngress)
}

// TaskSpec converts a task template on its own. It drops the warnings.
func TaskSpec(t swarm.TaskSpec) (*clusterpb.TaskSpec, error) {
	r := new(reader)
	out := taskSpec(r, t)
	return out, r.err
}

func taskSpec(r *reader, t swarm.TaskSpec) *clusterpb.TaskSpec {
	oneOf(r, "TaskTemplate.Runtime", t.Runtime, string(swarm.RuntimeContainer))
	r.unsupported(t.PluginSpec != nil, "TaskTemplate.PluginSpec", "services run containers")
	r.unsupported(t.NetworkAttachmentSpec != nil, "TaskTemplate.NetworkAttachmentSpec", "services run containers")
	c, resources := orZero(t.ContainerSpec), orZero(t.Resources)
	return &clusterpb.TaskSpec{
		Containers:   []*clusterpb.ContainerSpec{containerSpec(r, c)},
		Limits:       limits(r, resources),
		Reservations: reservations(r, orZero(resources.Reservations)),
		Restart:      restartPolicy(r, orZero(t.RestartPolicy)),
		Placement:    placement(r, orZero(t.Placement)),
		Hostname:     c.Hostname,
		Hosts:        hosts(r, c.Hosts),
		Dns:          dnsConfig(orZero(c.DNSConfig)),
		Sysctls:      c.Sysctls,
		Networks:     attachments(r, t.Networks),
		Log:          logDriver(orZero(t.LogDriver)),
	}
}

func limits(r *reader, all swarm.ResourceRequirements) *clusterpb.Resources {
	l := orZero(all.Limits)
	out := &clusterpb.Resources{NanoCpus: l.NanoCPUs, MemoryBytes: l.MemoryBytes, SwapBytes: orZero(all.SwapBytes)}
	const unset = -1
	if l.Pids != unset {
		out.Pids = l.Pids
	}
	if n := all.MemorySwappiness; n != nil && *n != unset {
		out.Swappiness = new(count(r, "Resources.MemorySwappiness", *n))
	}
	return orNil(out)
}

func reservations(r *reader, requested swarm.Resources) *clusterpb.Resources {
	out := &clusterpb.Resources{NanoCpus: requested.NanoCPUs, MemoryBytes: requested.MemoryBytes}
	for _, g := range requested.GenericResources {
		unit := orZero(g.DiscreteResourceSpec)
		if named := g.NamedResourceSpec; named != nil {
			r.warn("GenericResources.NamedResourceSpec", "reserves any one unit of %s, not necessarily %s", text.Quote(named.Kind), text.Quote(named.Value))
			unit = swarm.DiscreteGenericResource{Kind: named.Kind, Value: 1}
		}
		if i := slices.IndexFunc(out.GetGeneric(), func(o *clusterpb.GenericResource) bool { return o.GetKind() == unit.Kind }); i >= 0 && unit.Value > 0 {
			out.Generic[i].Amount += unit.Value
		} else {
			out.Generic = append(out.Generic, &clusterpb.GenericResource{Kind: unit.Kind, Amount: unit.Value})
		}
	}
	return orNil(out)
}

func restartPolicy(r *reader, p swarm.RestartPolicy) *clusterpb.RestartPolicy {
	// An empty policy reads back with the condition "any", and must mean the same when a client sends that back.
	if p.Condition == swarm.RestartPolicyConditionAny && p.Delay == nil && p.Window == nil && orZero(p.MaxAttempts) == 0 {
		return nil
	}
	return orNil(&clusterpb.RestartPolicy{
		Condition:   enum[clusterpb.RestartPolicy_Condition](r, "RestartPolicy.Condition", p.Condition),
		Delay:       optionalDuration(p.Delay),
		MaxAttempts: count(r, "RestartPolicy.MaxAttempts", orZero(p.MaxAttempts)),
		Window:      optionalDuration(p.Window),
	})
}

func placement(r *reader, p swarm.Placement) *clusterpb.Placement {
	out := &clusterpb.Placement{Constraints: constraints(r, p.Constraints), MaxPerNode: count(r, "Placement.MaxReplicas", p.MaxReplicas)}
	for _, preference := range p.Preferences {
		key := orZero(preference.Spread).SpreadDescriptor
		if lower := strings.ToLower(key); strings.HasPrefix(lower, "node.labels.") || strings.HasPrefix(lower, "engine.labels.") {
			out.Spread = append(out.Spread, key)
		} else {
			r.warn("Placement.Preferences", "%s is ignored, as in Docker: use node.labels.NAME or engine.labels.NAME", text.Quote(key))
		}
	}
	return orNil(out)
}

// constraints accepts a constraint on an unknown role, as Swarm does. The managers would reject it, so it is replaced
// with the same constraint on the node's ID, which no node has either.
func constraints(r *reader, list []string) []string {
	return edited(list, func(written *string) {
		m := roleConstraint().FindStringSubmatch(*written)
		if m == nil {
			return
		}
		if _, err := constraint.Parse(*written); err != nil {
			r.warn("Placement.Constraints", "no node has the role %s: use manager or worker", text.Quote(m[2]))
			*written = "node.id" + m[1] + m[2]
		}
	})
}

// platforms returns the image's platforms. They describe the image, so they are not part of the
// spec.
func platforms(s ServiceSpec) (out []*clusterpb.Platform) {
	for _, p := range orZero(s.TaskTemplate.Placement).Platforms {
		out = append(out, &clusterpb.Platform{Os: p.OS, Architecture: p.Architecture})
	}
	return out
}

func attachments(r *reader, list []swarm.NetworkAttachmentConfig) (out []*clusterpb.AttachmentSpec) {
	for _, a := range list {
		if len(a.DriverOpts) > 0 {
			r.warn("Networks.DriverOpts", "ignored: set options on the network, and sysctls on the service")
		}
		if a.Target == docker.DriverBridge {
			r.warn("Networks", "bridge is ignored: tasks have outbound access without it, and reach standalone containers through an attachable network")
			continue
		}
		out = append(out, &clusterpb.AttachmentSpec{Network: a.Target, Aliases: a.Aliases})
	}
	return out
}

func logDriver(d swarm.Driver) *clusterpb.LogDriver {
	out := &clusterpb.LogDriver{Name: d.Name}
	for key, value := range d.Options {
		logdriver.Set(out, key, value)
	}
	return orNil(out)
}
