package compose

import (
	"cmp"
	"strings"

	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/task/stackplan"
	"github.com/muster/muster/proto/autoscale"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
)

// imageLabel is the label in which docker stack deploy records the image as written in the file.
const imageLabel = "com.docker.stack.image"

// declareServices translates services and jobs, and lists the images that are to be built.
func declareServices(p *project) (services []*clusterpb.DeclaredService, built map[string]string) {
	for _, v := range p.Workloads() {
		p.workloads[v.Key()] = v
		recordAwaited(p, v)
	}
	if len(p.workloads) == 0 && !p.checkOnly {
		p.Root().Get("services").Errorf("there are no services to deploy: add one, or activate its profile with --profile")
	}
	planBinds(p)
	nameImages(p)
	byName := make(map[string]*clusterpb.ServiceSpec)
	for _, v := range p.Workloads() {
		declared := validated(p, v, readService, validateService)
		s := declared.GetSpec()
		if byName[s.GetName()] != nil {
			v.Errorf("another service is also named %s: rename one of them", s.GetName())
		}
		services, byName[s.GetName()] = append(services, declared), s
		p.declarations["service "+s.GetName()] = v
		if v.Get("build").IsSet() {
			put(&built, s.GetName(), pod.Main(s.GetTask()).GetImage())
		}
	}
	for _, v := range p.Workloads() {
		resolveServiceReferences(p, v, byName)
	}
	declarePorts(p, services)
	return services, built
}

func validateService(s *clusterpb.DeclaredService) error {
	if err := spec.ValidateService(s.GetSpec()); err != nil || s.GetAutoscale() == nil {
		return err
	}
	return autoscale.Validate(s.GetAutoscale(), s.GetSpec())
}

func readService(p *project, v value) *clusterpb.DeclaredService {
	deploy, x := v.Get("deploy"), v.Get(extension)
	main := readMain(p, v)
	s := &clusterpb.ServiceSpec{
		Name:      p.serviceName(v.Key()),
		Labels:    p.labels(deploy.Get("labels")),
		Task:      readTask(p, v),
		Update:    readUpdate(deploy.Get("update_config"), x.Get("update_config")),
		Rollback:  orNil(decode(&clusterpb.UpdateConfig{}, deploy.Get("rollback_config"), x.Get("rollback_config"))),
		Ports:     readPorts(v),
		Routes:    readRoutes(p, v),
		AllowFrom: readCallers(p, v),
		DependsOn: readDependencies(p, v),
		Job:       orNil(decode(readTriggers(v.Get("triggers")), x.Get("job"))),
		Priority:  int32(get(x.Get("priority"), integer)),
	}
	s.Labels[imageLabel] = main.GetImage()
	labelProjectBinds(p, s, v)
	labelOmittedBinds(p, s, v)
	s.ImageUpdates = orNil(decode(&clusterpb.ImageUpdatePolicy{}, x.Get("image_updates")))
	setEnum(&s.EndpointMode, deploy.Get("endpoint_mode"))
	s.TrafficDistribution = get(x.Get("traffic_distribution"), flags.TrafficDistribution)
	setOptional(&s.PreemptionBudget, x.Get("preemption_budget"), flags.Count)
	setMode(s, v, s.GetJob() != nil || p.awaited[v.Key()])
	readSnapshotBefore(p, s, x.Get("snapshot_before"))
	policy := orNil(decode(&clusterpb.AutoscalePolicy{}, x.Get("autoscale")))

	several := spec.IsGlobal(s) || max(spec.Replicas(s), policy.GetMax()) > 1
	s.Task.Containers = append([]*clusterpb.ContainerSpec{main}, readHooks(p, v.Get("pre_start"), main, several)...)
	// The resources of the main container are fields of the task.
	s.Task.Limits, s.Task.Reservations = main.GetLimits(), main.GetReservations()
	main.Limits, main.Reservations = nil, nil
	return &clusterpb.DeclaredService{Spec: s, Autoscale: policy}
}

// readSnapshotBefore reads the volumes of which a job needs a snapshot.
func readSnapshotBefore(p *project, s *clusterpb.ServiceSpec, list value) {
	for _, key := range list.Items() {
		if !spec.IsJob(s) {
			list.Errorf("only a job has it: let another service depend on this one with service_completed_successfully")
			return
		}
		s.Job = cmp.Or(s.GetJob(), &clusterpb.JobPolicy{})
		s.Job.SnapshotBefore = append(s.GetJob().GetSnapshotBefore(), p.objectName(p.declaration("volumes", key.Text(), key)))
	}
}

// readMain reads the main container of a service or job.
func readMain(p *project, v value) *clusterpb.ContainerSpec {
	c := &clusterpb.ContainerSpec{
		Tty:          get(v.Get("tty"), flags.Bool),
		Stdin:        get(v.Get("stdin_open"), flags.Bool),
		DrainTimeout: get(v.Get(extension, "drain_timeout"), flags.Duration),
	}
	files := p.Options().Files
	mayBeOverride := len(files) == 1 && files[0] != "-" && !strings.Contains(files[0], "compose.y")
	if mayBeOverride && !v.Has("image") && !v.Has("build") {
		v.Errorf("the service has no image; if this file overrides another, specify both: -c compose.yaml -c %s", files[0])
	}
	if v.Get("build").IsSet() {
		p.checkBuild(v)
		c.Image = stackplan.DefaultImage(p.name, v.Key())
	}
	setContainer(p, c, v)
	return c
}

// setMode sets the service's mode and number of tasks. isJob selects the default mode.
func setMode(s *clusterpb.ServiceSpec, v value, isJob bool) {
	mode, replicas := "replicated", uint32(1)
	if isJob {
		mode = "replicated-job"
	}
	set(&mode, v.Get("deploy", "mode"), oneOf("replicated", "global", "replicated-job", "global-job"))
	scale, count, concurrent := v.Get("scale"), v.Get("deploy", "replicas"), v.Get(extension, "max_concurrent")
	setEither(&replicas, scale, count, flags.Replicas)
	var misplaced []value
	switch mode {
	case "global":
		s.Mode = &clusterpb.ServiceSpec_Global{Global: &clusterpb.GlobalMode{}}
		misplaced = []value{scale, count, concurrent}
	case "global-job":
		s.Mode = &clusterpb.ServiceSpec_GlobalJob{GlobalJob: &clusterpb.GlobalJobMode{}}
		misplaced = []value{scale, count, concurrent}
	case "replicated-job":
		job := &clusterpb.ReplicatedJobMode{Completions: replicas, MaxConcurrent: replicas}
		set(&job.MaxConcurrent, concurrent, flags.Count)
		s.Mode = &clusterpb.ServiceSpec_ReplicatedJob{ReplicatedJob: job}
	default:
		spec.SetReplicas(s, replicas)
		misplaced = []value{concurrent}
	}
	for _, key := range misplaced {
		if key.IsSet() {
			key.Warnf("ignored: it does not apply in mode %s; remove it", mode)
		}
	}
}
