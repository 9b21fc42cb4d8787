package decode

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/convert/docker/dockertest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
)

const latest = 51

// serviceWithExtensions returns a service with many settings that Docker clients cannot express.
func serviceWithExtensions() *clusterpb.Service {
	svc := dockertest.Everything()
	s, main := svc.GetSpec(), pod.Main(svc.GetSpec().GetTask())
	s.Update.IgnoreTraffic, s.Update.Bake = true, durationpb.New(time.Minute)
	s.Update.CheckPorts = new(false)
	s.ImageUpdates = &clusterpb.ImageUpdatePolicy{Mode: clusterpb.ImageUpdatePolicy_MODE_APPLY, Schedule: "@daily"}
	s.TrafficDistribution = clusterpb.TrafficDistribution_TRAFFIC_DISTRIBUTION_PREFER_SAME_NODE
	s.Priority, s.DependsOn = 5, []*clusterpb.Dependency{{Service: "db"}}
	s.Task.Containers = append(s.Task.Containers, &clusterpb.ContainerSpec{Name: "proxy", Role: pod.Sidecar, Image: "envoy"})
	s.Task.Networks[1].Addresses = []string{"10.2.0.9"}
	s.Ports[0].Allow, s.Ports[1].HostIp = []string{"192.0.2.0/24"}, "127.0.0.1"
	main.Mounts = append(main.Mounts, &clusterpb.Mount{Target: "/shared", Source: &clusterpb.Mount_Pod{Pod: &clusterpb.PodMount{Name: "shared"}}})
	return svc
}

// read returns the spec as a client gets it.
func read(t *testing.T, svc *clusterpb.Service, defaults bool) (s ServiceSpec) {
	t.Helper()
	data, err := json.Marshal(ShowService(svc, Networks{}, defaults).Spec)
	if err == nil {
		err = json.Unmarshal(data, &s)
	}
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func update(t *testing.T, old *clusterpb.Service, s ServiceSpec, minor int) *controlpb.UpdateServiceRequest {
	t.Helper()
	before := proto.CloneOf(old)
	r, _, err := UpdateService(old, s, minor)
	if err != nil {
		t.Fatal(err)
	}
	wantEqual(t, before, old)
	return r
}

func wantEqual(t *testing.T, want, got proto.Message) {
	t.Helper()
	if !proto.Equal(want, got) {
		t.Errorf("-want +got:\n%s", cmp.Diff(want, got, protocmp.Transform()))
	}
}

func TestUpdateAppliesOnlyClientChanges(t *testing.T) {
	type ours = *clusterpb.ServiceSpec
	for name, edit := range map[string]func(sent *ServiceSpec, want ours){
		"nothing": func(*ServiceSpec, ours) {},
		"no name": func(s *ServiceSpec, _ ours) { s.Name = "" },
		"scale to zero": func(s *ServiceSpec, want ours) {
			*s.Mode.Replicated.Replicas = 0
			spec.SetReplicas(want, 0)
		},
		"image": func(s *ServiceSpec, want ours) {
			s.TaskTemplate.ContainerSpec.Image, want.Task.Containers[0].Image = "nginx:1.30", "nginx:1.30"
		},
		"a duration becomes zero": func(s *ServiceSpec, want ours) {
			s.TaskTemplate.RestartPolicy.Delay, want.Task.Restart.Delay = new(time.Duration), durationpb.New(0)
		},
		"omitted update config keeps the canary": func(s *ServiceSpec, want ours) {
			s.UpdateConfig, want.Update = nil, &clusterpb.UpdateConfig{
				Canary: 1, ProgressDeadline: want.GetUpdate().GetProgressDeadline(), IgnoreTraffic: true, Bake: durationpb.New(time.Minute),
				CheckPorts: new(false),
			}
		},
		"ratio": func(s *ServiceSpec, want ours) {
			s.UpdateConfig.MaxFailureRatio, want.Update.MaxFailureRatio = 0.7, 0.7
		},
		"omitted resources keep swap and shares": func(s *ServiceSpec, want ours) {
			l := want.GetTask().GetLimits()
			s.TaskTemplate.Resources, want.Task.Reservations, l.NanoCpus, l.MemoryBytes, l.Pids = nil, nil, 0, 0, 0
		},
		"renumbered ports stay restricted": func(s *ServiceSpec, want ours) {
			s.EndpointSpec.Ports[0].PublishedPort, want.Ports[0].Published = 8080, 8080
			s.EndpointSpec.Ports[1].TargetPort, want.Ports[1].Target = 5353, 5353
		},
		"a network keeps its address": func(s *ServiceSpec, want ours) {
			s.TaskTemplate.Networks, want.Task.Networks = s.TaskTemplate.Networks[1:], want.GetTask().GetNetworks()[1:]
		},
		"networks in the legacy field": func(s *ServiceSpec, _ ours) {
			s.Networks, s.TaskTemplate.Networks = s.TaskTemplate.Networks, nil
		},
		"omitted mounts keep pod mounts": func(s *ServiceSpec, want ours) {
			main := pod.Main(want.GetTask())
			s.TaskTemplate.ContainerSpec.Mounts, main.Mounts = nil, main.GetMounts()[len(main.GetMounts())-1:]
		},
		"a command replaces an HTTP check": func(s *ServiceSpec, want ours) {
			h := pod.Main(want.GetTask()).GetHealth()
			h.Http, h.Test = "", []string{"NONE"}
			s.TaskTemplate.ContainerSpec.Healthcheck = &container.HealthConfig{Test: h.GetTest()}
		},
		"log headers are credentials": func(s *ServiceSpec, want ours) {
			s.TaskTemplate.LogDriver.Options["otlp-headers"], want.Task.Log.Credentials = "a=b", map[string]string{"otlp-headers": "a=b"}
		},
	} {
		t.Run(name, func(t *testing.T) {
			old, want := serviceWithExtensions(), serviceWithExtensions().GetSpec()
			sent := read(t, old, false)
			edit(&sent, want)
			wantEqual(t, want, update(t, old, sent, latest).GetSpec())
		})
	}
}

func TestUpdateKeepsFieldsUnknownToOldClient(t *testing.T) {
	old := serviceWithExtensions()
	sent := read(t, old, false)
	c := sent.TaskTemplate.ContainerSpec
	c.CapabilityDrop, c.Privileges, c.Sysctls = nil, nil, nil
	wantEqual(t, old.GetSpec(), update(t, old, sent, 39).GetSpec())
	if main := pod.Main(update(t, old, sent, latest).GetSpec().GetTask()); main.GetNoNewPrivileges() || len(main.GetCapDrop()) > 0 {
		t.Errorf("a client that knows the fields could not clear them: %v", main)
	}
}

func TestUpdateOfImageAndForce(t *testing.T) {
	digest, other := "@sha256:"+strings.Repeat("a", 64), "@sha256:"+strings.Repeat("b", 64)
	old := dockertest.Small()
	old.Spec.Task.Containers[0].Image, old.Restarts = "nginx", 3
	old.Images = []*clusterpb.ResolvedImage{{Image: "nginx", Pinned: "nginx:latest" + digest, Platforms: []*clusterpb.Platform{{Os: "linux"}}}}
	type outcome struct {
		image                     string
		force, resolve, platforms bool
	}
	for _, tt := range []struct {
		image       string
		forceUpdate uint64
		want        outcome
	}{
		{"nginx:latest", 3, outcome{image: "nginx"}},
		{"nginx", 0, outcome{image: "nginx"}},
		{"redis", 3, outcome{image: "redis"}},
		{"nginx", 4, outcome{image: "nginx", force: true, resolve: true}},
		{"nginx:latest" + digest, 4, outcome{image: "nginx", force: true, platforms: true}},
		{"nginx:latest" + other, 3, outcome{image: "nginx:latest" + other, platforms: true}},
	} {
		sent := read(t, old, false)
		sent.TaskTemplate.ContainerSpec.Image, sent.TaskTemplate.ForceUpdate = tt.image, tt.forceUpdate
		r := update(t, old, sent, latest)
		got := outcome{
			pod.Main(r.GetSpec().GetTask()).GetImage(), r.GetForce(),
			r.GetResolve() == controlpb.ResolveImages_RESOLVE_IMAGES_ALWAYS, len(r.GetPlatforms()) > 0,
		}
		if got != tt.want {
			t.Errorf("%s with ForceUpdate %d: %+v, want %+v", tt.image, tt.forceUpdate, got, tt.want)
		}
	}
}

// Ansible reports a change unless it reads back the spec that it sent.
func TestServiceSpecRoundTrips(t *testing.T) {
	sent := read(t, serviceWithExtensions(), false)
	c := sent.TaskTemplate.ContainerSpec
	c.Healthcheck = &container.HealthConfig{Test: []string{"CMD", "true"}, Retries: 2}
	c.Privileges.AppArmor = &swarm.AppArmorOpts{Mode: swarm.AppArmorModeDisabled}
	sent.TaskTemplate.RestartPolicy.Window = new(time.Duration)
	r, _, err := CreateService(sent)
	if err != nil {
		t.Fatal(err)
	}
	svc := serviceWithExtensions()
	svc.Spec, svc.Images = r.GetSpec(), []*clusterpb.ResolvedImage{{Image: c.Image, Pinned: c.Image, Platforms: r.GetPlatforms()}}
	want, _ := json.MarshalIndent(sent, "", " ")
	got, _ := json.MarshalIndent(read(t, svc, false), "", " ")
	if diff := cmp.Diff(string(want), string(got)); diff != "" {
		t.Error(diff)
	}
}

func TestUpdateKeepsSubpathsWhenAnOldClientChangesMounts(t *testing.T) {
	old := serviceWithExtensions()
	sent := read(t, old, false)
	m := &sent.TaskTemplate.ContainerSpec.Mounts[0]
	m.VolumeOptions.Subpath, m.ReadOnly = "", true
	for minor, want := range map[int]string{44: "a", latest: ""} {
		got := pod.Main(update(t, old, sent, minor).GetSpec().GetTask()).GetMounts()[0]
		if got.GetVolume().GetSubpath() != want || !got.GetReadOnly() {
			t.Errorf("API 1.%d: %v, want it read-only with subpath %q", minor, got, want)
		}
	}
}

func TestUpdateKeepsAWritableCopyWhenAClientChangesSecrets(t *testing.T) {
	old := serviceWithExtensions()
	pod.Main(old.GetSpec().GetTask()).Files = []*clusterpb.FileReference{
		{Kind: file.Config, Name: "conf", Writable: true}, {Kind: file.Config, Name: "conf", Target: "/ro"}, {Kind: file.Secret, Name: "key"},
	}
	s := read(t, old, false)
	s.TaskTemplate.ContainerSpec.Secrets = nil
	got := pod.Main(update(t, old, s, latest).GetSpec().GetTask()).GetFiles()
	if len(got) != 2 || !got[0].GetWritable() || got[1].GetWritable() {
		t.Errorf("got %v, want a writable and a read-only config", got)
	}
}

func TestNewPortInheritsRestrictionOrWarns(t *testing.T) {
	for target, restricted := range map[uint32]bool{80: true, 81: false} {
		sent := read(t, serviceWithExtensions(), false)
		sent.EndpointSpec.Ports = append(sent.EndpointSpec.Ports, swarm.PortConfig{TargetPort: target, PublishedPort: 9000})
		r, warnings, err := UpdateService(serviceWithExtensions(), sent, latest)
		if err != nil || isRestricted(r.GetSpec().GetPorts()[2]) != restricted || (len(warnings) == 0) != restricted {
			t.Errorf("target %d: %v, warnings %q, %v", target, r.GetSpec().GetPorts(), warnings, err)
		}
	}
}

// TestUpdateDoesNotStoreTheDefaultMonitor matters because a stored monitor period slows down rollouts.
func TestUpdateDoesNotStoreTheDefaultMonitor(t *testing.T) {
	svc := dockertest.Everything()
	sent := read(t, svc, false)
	sent.UpdateConfig.Monitor = 0
	for round := range 3 {
		r := update(t, svc, sent, latest)
		if got := r.GetSpec().GetUpdate().GetMonitor(); got != nil {
			t.Fatalf("round %d stored the period %v", round, got)
		}
		if svc.Spec = r.GetSpec(); round > 0 { // the first result stands for a spec that muster's CLI wrote
			svc.DockerForm = r.GetDockerForm()
		}
		sent = read(t, svc, false)
		sent.UpdateConfig.Parallelism++
	}
	sent.UpdateConfig.Monitor = spec.DefaultMonitor
	wantEqual(t, durationpb.New(spec.DefaultMonitor), update(t, svc, sent, latest).GetSpec().GetUpdate().GetMonitor())
}

// Docker also lists the default period for a service that was created with an --update-* or --rollback-* flag.
func TestSpecThatMusterWroteShowsTheDefaultMonitor(t *testing.T) {
	svc := dockertest.Everything()
	svc.Spec.Update.Monitor, svc.Spec.Rollback = nil, new(clusterpb.UpdateConfig)
	got := read(t, svc, false)
	if got.UpdateConfig.Monitor != spec.DefaultMonitor || got.RollbackConfig.Monitor != spec.DefaultMonitor {
		t.Errorf("got %+v and %+v, want the default period", got.UpdateConfig, got.RollbackConfig)
	}
}
