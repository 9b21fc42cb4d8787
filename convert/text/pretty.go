package text

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/proto/autoscale"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/rollout"
)

// Pretty writes s in human-readable form.
func Pretty(w io.Writer, s *clusterpb.Service, now time.Time) {
	p := layout{w}
	v := docker.ServiceOf(s)
	p.line(0, "ID", v.ID)
	p.line(0, "Name", v.Spec.Name)
	p.pairs(0, "Labels", v.Spec.Labels)
	p.writeMode(v.Spec.Mode)
	if policy := autoscale.Policy(s); policy != nil {
		p.line(1, "Autoscaled", autoscale.Summary(policy))
	}
	if v.PausedToZero {
		p.line(0, "Paused", "to zero tasks")
	}
	if v.JobStatus != nil {
		p.writeJob(v.Spec.JobPolicy, s.GetJob(), now)
	}
	p.line(0, "Depends On", strings.Join(v.Spec.DependsOn, " "))
	p.updateStatus(s.GetUpdate(), now)
	p.rebalanceStatus(s)
	p.priority(v.Spec)
	p.imageUpdates(v.Spec.ImageUpdates)
	p.placement(v.Spec.TaskTemplate.Placement)
	p.updateConfig("UpdateConfig", v.Spec.UpdateConfig)
	p.updateConfig("RollbackConfig", v.Spec.RollbackConfig)
	p.restart(v.Spec.TaskTemplate.RestartPolicy)
	p.section("ContainerSpec")
	p.container(v.Spec.TaskTemplate.ContainerSpec)
	for _, at := range v.AnonymousVolumes {
		p.line(1, "Image volume", at+" (lost with each task)")
	}
	p.health("Healthcheck", v.Spec.TaskTemplate.ContainerSpec.Healthcheck)
	p.health("Readiness check", v.Spec.TaskTemplate.ContainerSpec.Readiness)
	p.health("Startup check", v.Spec.TaskTemplate.ContainerSpec.Startup)
	p.resources(v.Spec.TaskTemplate.Resources)
	writeAuxContainers(w, v.Spec.TaskTemplate.Containers)
	p.log(v.Spec.TaskTemplate.LogDriver)
	p.networks(v.Spec.TaskTemplate.Networks)
	p.line(0, "Allowed From", strings.Join(v.Spec.AllowFrom, " "))
	p.line(0, "Endpoint Mode", v.Spec.EndpointSpec.Mode)
	p.line(0, "Distribution", v.Spec.TrafficDistribution)
	p.ports(v.Endpoint.Ports)
	for _, route := range v.Spec.Routes {
		p.line(0, "Route", route)
	}
}

func (p layout) writeMode(mode swarm.ServiceMode) {
	if r := mode.Replicated; r != nil {
		p.line(0, "Service Mode", "Replicated")
		p.line(1, "Replicas", *r.Replicas)
	}
	if mode.Global != nil {
		p.line(0, "Service Mode", "Global")
	}
	if j := mode.ReplicatedJob; j != nil {
		p.line(0, "Service Mode", "Replicated Job")
		p.line(1, "Completions", *j.TotalCompletions)
		p.line(1, "Max concurrent", *j.MaxConcurrent)
	}
	if mode.GlobalJob != nil {
		p.line(0, "Service Mode", "Global Job")
	}
}

// layout writes "Key: value" lines in sections.
type layout struct{ w io.Writer }

// line writes a value unless it is empty. Values of all depths line up.
func (p layout) line(depth int, key string, value any) {
	text := fmt.Sprint(value)
	if text == "" {
		return
	}
	indent := strings.Repeat(" ", depth)
	fmt.Fprintf(p.w, "%-20s%s\n", indent+key+":", human.Printable(text))
}

// timestamp writes a time unless it is unset.
func (p layout) timestamp(key string, t *timestamppb.Timestamp, now time.Time) {
	p.line(1, key, human.Ago(t, now))
}

// optionalDuration writes a duration unless it is unset.
func (p layout) optionalDuration(key string, d *time.Duration) {
	if d != nil {
		p.line(1, key, *d)
	}
}

// nonzeroDuration writes a duration unless it is 0, which is unset.
func (p layout) nonzeroDuration(key string, d time.Duration) {
	if d != 0 {
		p.line(1, key, d)
	}
}

// number writes a number unless it is 0.
func number[T int | uint32 | uint64 | int64 | float64](p layout, key string, n T) {
	if n != 0 {
		p.line(1, key, n)
	}
}

// words writes a list unless it is empty.
func (p layout) words(key string, list []string) { p.line(1, key, strings.Join(list, " ")) }

func (p layout) section(name string) { fmt.Fprintf(p.w, "%s:\n", name) }

// pairs writes a map, sorted.
func (p layout) pairs(depth int, name string, m map[string]string) {
	if len(m) == 0 {
		return
	}
	indent := strings.Repeat(" ", depth)
	fmt.Fprintf(p.w, "%s%s:\n", indent, name)
	for _, k := range slices.Sorted(maps.Keys(m)) {
		fmt.Fprintf(p.w, "%s %s\n", indent, human.Printable(k+"="+m[k]))
	}
}

func (p layout) updateStatus(u *clusterpb.UpdateStatus, now time.Time) {
	if rollout.HasNone(u.GetState()) {
		return
	}
	p.section("UpdateStatus")
	p.line(1, "State", docker.UpdateState(u.GetState()))
	p.timestamp("Started", u.GetStartedAt(), now)
	p.timestamp("Completed", u.GetCompletedAt(), now)
	p.line(1, "Message", u.GetMessage())
	p.line(1, "Blocked", u.GetBlocked())
	if u.GetBakeEndsAt() != nil && rollout.TakesSlots(u.GetState()) {
		p.line(1, "Baking until", human.InZone(u.GetBakeEndsAt(), ""))
	}
	p.line(1, "Traffic", human.Traffic(u.GetTraffic()))
	for _, s := range u.GetProgress() {
		switch {
		case !s.GetFailed():
		case s.GetNodeId() != "":
			p.line(1, "Failed on "+id.Short(s.GetNodeId()), s.GetErr())
		default:
			p.line(1, fmt.Sprintf("Slot %d failed", s.GetSlot()), s.GetErr())
		}
	}
}

func (p layout) rebalanceStatus(s *clusterpb.Service) {
	r, state := s.GetRebalance(), "completed"
	switch {
	case r == nil || r.GetRestart() != "":
		return
	case rollout.IsRebalancing(s):
		state = "moving"
	case r.GetErr() != "":
		state = "stopped: " + r.GetErr()
	}
	p.section("Rebalance")
	p.line(1, "State", state)
	p.line(1, "Moved", fmt.Sprintf("%d of %d", r.GetMoved(), r.GetPlanned()))
}

func (p layout) imageUpdates(u *docker.ImageUpdates) {
	if u == nil {
		return
	}
	p.section("Image updates")
	p.line(1, "Mode", u.Mode)
	p.line(1, "Schedule", strings.TrimSpace(u.Schedule+" "+u.TimeZone))
	p.nonzeroDuration("Minimum age", u.MinAge)
}

func (p layout) priority(s docker.ServiceSpec) {
	if s.Priority != 0 {
		p.line(0, "Priority", s.Priority)
	}
	if s.PreemptionBudget != nil {
		p.line(0, "Preemption budget", *s.PreemptionBudget)
	}
}

func (p layout) placement(v *docker.Placement) {
	if v == nil || len(v.Constraints)+len(v.Preferences)+len(v.Tolerations)+len(v.Affinities) == 0 && v.MaxReplicas == 0 {
		return
	}
	p.section("Placement")
	p.line(1, "Constraints", strings.Join(v.Constraints, ", "))
	for _, pref := range v.Preferences {
		p.line(1, "Spread", pref.Spread.SpreadDescriptor)
	}
	number(p, "Max replicas/node", v.MaxReplicas)
	p.words("Tolerates", v.Tolerations)
	for _, a := range v.Affinities {
		p.line(1, "Affinity", a)
	}
}

func (p layout) updateConfig(name string, u *docker.UpdateConfig) {
	if u == nil {
		return // jobs have no update config
	}
	p.section(name)
	if *u.Parallelism == 0 {
		p.line(1, "Parallelism", "all")
	} else {
		p.line(1, "Parallelism", *u.Parallelism)
	}
	p.nonzeroDuration("Delay", u.Delay)
	p.line(1, "On failure", u.FailureAction)
	p.optionalDuration("Monitor", u.Monitor)
	p.line(1, "Max failure ratio", u.MaxFailureRatio)
	p.line(1, "Order", u.Order)
	p.optionalDuration("Progress deadline", u.ProgressDeadline)
	number(p, "Canary", u.Canary)
	p.line(1, "Promote", u.Promote)
	switch {
	case u.CheckPorts != nil && *u.CheckPorts:
		p.line(1, "Port check", "on")
	case u.CheckPorts != nil, u.IgnoreTraffic:
		p.line(1, "Port check", "off")
	}
	if u.IgnoreTraffic {
		p.line(1, "Traffic check", "off")
	}
	p.nonzeroDuration("Bake", u.Bake)
}

func (p layout) restart(r *docker.RestartPolicy) {
	if r == nil {
		return
	}
	p.section("RestartPolicy")
	p.line(1, "Condition", r.Condition)
	p.optionalDuration("Delay", r.Delay)
	p.optionalDuration("Max delay", r.MaxDelay)
	number(p, "Max attempts", *r.MaxAttempts)
	p.optionalDuration("Window", r.Window)
	if r.InPlace {
		p.line(1, "In place", true)
	}
}

func (p layout) container(c docker.ContainerSpec) {
	p.line(1, "Image", c.Image)
	p.words("Command", c.Command)
	p.words("Args", c.Args)
	p.words("Env", c.Env)
	p.line(1, "Dir", c.Dir)
	p.line(1, "User", c.User)
	p.words("Groups", c.Groups)
	p.line(1, "Hostname", c.Hostname)
	if c.Init != nil {
		p.line(1, "Init", *c.Init)
	}
	if c.OpenStdin {
		p.line(1, "Stdin", true)
	}
	if c.TTY {
		p.line(1, "TTY", true)
	}
	if c.ReadOnly {
		p.line(1, "Read-only", true)
	}
	for _, command := range c.PostStart {
		p.line(1, "Post-start", hookText(command))
	}
	for _, command := range c.PreStop {
		p.line(1, "Pre-stop", hookText(command))
	}
	p.line(1, "Stop signal", c.StopSignal)
	p.optionalDuration("Stop grace period", c.StopGracePeriod)
	p.optionalDuration("Drain timeout", c.DrainTimeout)
	p.line(1, "Hosts", strings.Join(c.Hosts, ", "))
	if d := c.DNSConfig; d != nil {
		p.line(1, "DNS", strings.Trim(fmt.Sprint(d.Nameservers), "[]"))
		p.words("DNS search", d.Search)
		p.words("DNS options", d.Options)
	}
	p.words("Capabilities +", c.CapabilityAdd)
	p.words("Capabilities -", c.CapabilityDrop)
	for _, u := range c.Ulimits {
		p.line(1, "Ulimit", fmt.Sprintf("%s=%d:%d", u.Name, u.Soft, u.Hard))
	}
	number(p, "OOM score", c.OomScoreAdj)
	p.confinement(c.Confinement)
	p.files(c)
	p.mounts(c)
	p.pairs(1, "Sysctls", c.Sysctls)
	p.pairs(1, "Labels", c.Labels)
}

func (p layout) health(name string, h *docker.Healthcheck) {
	if h == nil {
		return
	}
	p.section(name)
	p.words("Test", h.Test)
	p.line(1, "HTTP", h.HTTP)
	number(p, "TCP", h.TCP)
	p.line(1, "gRPC", h.GRPC)
	p.nonzeroDuration("Initial delay", h.InitialDelay)
	p.nonzeroDuration("Interval", h.Interval)
	p.nonzeroDuration("Timeout", h.Timeout)
	p.nonzeroDuration("Start period", h.StartPeriod)
	p.nonzeroDuration("Start interval", h.StartInterval)
	number(p, "Retries", h.Retries)
}

func (p layout) resources(r *docker.ResourceRequirements) {
	if r == nil {
		return
	}
	amounts := func(name string, cpus, memory, pids int64, generic []swarm.GenericResource) {
		if cpus == 0 && memory == 0 && pids == 0 && len(generic) == 0 {
			return
		}
		p.section(name)
		number(p, "CPU", float64(cpus)/1e9)
		if memory != 0 {
			p.line(1, "Memory", human.Memory(memory))
		}
		number(p, "Processes", pids)
		for _, r := range generic {
			p.line(1, "Generic", genericText(r))
		}
	}
	if a := r.Reservations; a != nil {
		amounts("Reservations", a.NanoCPUs, a.MemoryBytes, 0, a.GenericResources)
	}
	if a := r.Limits; a != nil {
		amounts("Limits", a.NanoCPUs, a.MemoryBytes, a.Pids, nil)
	}
	p.shares(r)
}

func (p layout) log(d *swarm.Driver) {
	if d != nil {
		p.line(0, "Log Driver", d.Name)
		p.pairs(0, "Log Options", d.Options)
	}
}

func (p layout) ports(list []docker.PortConfig) {
	if len(list) == 0 {
		return
	}
	p.section("Ports")
	for _, text := range portTexts(list) {
		fmt.Fprintf(p.w, " %s\n", text)
	}
}
