package decode

import (
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/volume"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
)

// sparse returns a spec with the values that Docker fills in. extra continues the task template.
func sparse(t *testing.T, extra string) ServiceSpec {
	t.Helper()
	return parse[ServiceSpec](t, `{"Name":"a","Labels":{},"Mode":{"Replicated":{"Replicas":1}},
		"TaskTemplate":{"ContainerSpec":{"Image":"nginx:1","Isolation":"default"},"Runtime":"container"`+extra+`}`)
}

func TestOmittedStructsStayOmitted(t *testing.T) {
	for _, extra := range []string{
		`}`,
		`,"Resources":{}}`,
		`,"Resources":{"Limits":{"Pids":9}}}`,
		`,"Resources":{"Reservations":{"NanoCPUs":1000000}}}`,
		`,"Resources":{"Limits":{},"Reservations":{}},"Placement":{}}`,
		`},"EndpointSpec":{"Mode":"vip"}`,
	} {
		sent := sparse(t, extra)
		svc, err := created(sent)
		if err != nil {
			t.Fatal(err)
		}
		wantSameJSON(t, sent, read(t, svc, false))
		for _, minor := range []int{24, latest} {
			for _, defaults := range []bool{false, true} {
				r := update(t, svc, read(t, svc, defaults), minor)
				if r.GetForce() || !spec.SameTask(svc.GetSpec().GetTask(), r.GetSpec().GetTask(), nil, nil) {
					t.Errorf("%s: writing the spec back in version 1.%d replaces tasks: %v", extra, minor, r)
				}
			}
		}
	}
}

// Terraform sends an empty restart policy, and crashes if it reads one back.
func TestEmptyRestartPolicyReadsBackAsInDocker(t *testing.T) {
	for sent, stored := range map[string]string{
		`{}`:                  `{"Condition":"any","MaxAttempts":0}`,
		`{"MaxAttempts":0}`:   `{"Condition":"any","MaxAttempts":0}`,
		`{"Condition":"any"}`: `{"Condition":"any","MaxAttempts":0}`,
		`{"Delay":0}`:         `{"Condition":"any","Delay":0,"MaxAttempts":0}`,
	} {
		want := sparse(t, `,"RestartPolicy":`+stored+`}`)
		svc, _ := created(sparse(t, `,"RestartPolicy":`+sent+`}`))
		wantSameJSON(t, want, read(t, svc, false))
		wantSameJSON(t, want.TaskTemplate, ShowTaskSpec(taskOf(svc), Networks{}, []*clusterpb.DockerForm{svc.GetDockerForm()}))

		r := update(t, svc, want, latest)
		if !spec.SameTask(svc.GetSpec().GetTask(), r.GetSpec().GetTask(), nil, nil) {
			t.Errorf("%s: writing the spec back replaces tasks: %v", sent, r)
		}
		svc.Spec, svc.DockerForm = r.GetSpec(), r.GetDockerForm()
		wantSameJSON(t, want, read(t, svc, false))
	}
}

// Earlier releases stored the condition "any". Sending it again must keep the tasks, and the settings that Docker lacks.
func TestStoredConditionAnyIsKept(t *testing.T) {
	sent := sparse(t, `,"RestartPolicy":{"Condition":"any"}}`)
	svc, _ := created(sent)
	svc.Spec.Task.Restart = &clusterpb.RestartPolicy{Condition: clusterpb.RestartPolicy_CONDITION_ANY, InPlace: true}
	for _, form := range []*clusterpb.DockerForm{svc.GetDockerForm(), nil} {
		svc.DockerForm = form
		if r := update(t, svc, sent, latest); !spec.SameTask(svc.GetSpec().GetTask(), r.GetSpec().GetTask(), nil, nil) {
			t.Errorf("the update replaces tasks: %v", r)
		}
	}
}

func TestEmptySecurityOptionsReadBackAsInDocker(t *testing.T) {
	sent := sparse(t, `}`)
	sent.TaskTemplate.ContainerSpec.Privileges = parse[*swarm.Privileges](t, `{"Seccomp":{},"AppArmor":{}}`)
	svc, _ := created(sent)
	want := parse[*swarm.Privileges](t, `{"Seccomp":{"Mode":"default"},"AppArmor":{"Mode":"default"}}`)
	wantSameJSON(t, want, read(t, svc, false).TaskTemplate.ContainerSpec.Privileges)
}

func TestDefaultsIncludeEmptyStructs(t *testing.T) {
	svc, _ := created(sparse(t, `}`))
	got := ShowService(svc, Networks{}, true)
	task := got.Spec.TaskTemplate
	wantSameJSON(t, new(swarm.ResourceRequirements), task.Resources)
	wantSameJSON(t, new(swarm.Placement), task.Placement)
	wantSameJSON(t, new(swarm.DNSConfig), task.ContainerSpec.DNSConfig)
	wantSameJSON(t, nil, got.Spec.EndpointSpec)
	wantSameJSON(t, swarm.Endpoint{}, got.Endpoint)
}

func TestOmittedStructAppearsOnceItHasSettings(t *testing.T) {
	svc, _ := created(sparse(t, `}`))
	svc.Spec.Task.Placement = &clusterpb.Placement{Constraints: []string{"node.role==worker"}}
	wantSameJSON(t, sparse(t, `,"Placement":{"Constraints":["node.role==worker"]}}`), read(t, svc, false))
}

func taskOf(svc *clusterpb.Service) *clusterpb.Task {
	return &clusterpb.Task{Spec: svc.GetSpec().GetTask(), Images: svc.GetImages(), Files: svc.GetFiles()}
}

func TestTaskSpecEqualsTheTemplate(t *testing.T) {
	for _, sent := range []ServiceSpec{sparse(t, `}`), sparse(t, `,"ForceUpdate":7,"Resources":{"Limits":{"Pids":9}}}`), everySetting(t)} {
		svc, _ := created(sent)
		wantSameJSON(t, sent.TaskTemplate, ShowTaskSpec(taskOf(svc), Networks{}, []*clusterpb.DockerForm{svc.GetDockerForm()}))
	}
}

func TestOldTaskKeepsItsOwnSpec(t *testing.T) {
	before, after := sparse(t, `,"Resources":{"Limits":{"Pids":9}}}`), sparse(t, `}`)
	after.TaskTemplate.ContainerSpec.Image = "nginx:2"
	old, _ := created(before)
	current, _ := created(after)
	wantSameJSON(t, before.TaskTemplate, ShowTaskSpec(taskOf(old), Networks{}, []*clusterpb.DockerForm{current.GetDockerForm(), old.GetDockerForm()}))

	// Without the old form, only the notation is lost.
	got := ShowTaskSpec(taskOf(old), Networks{}, []*clusterpb.DockerForm{current.GetDockerForm(), nil})
	if !strings.HasPrefix(got.ContainerSpec.Image, pod.Main(old.GetSpec().GetTask()).GetImage()+"@") || orZero(orZero(got.Resources).Limits).Pids != 9 {
		t.Errorf("image %s and resources %+v, want those of the old spec", got.ContainerSpec.Image, got.Resources)
	}
}

func TestVolumeKeepsOmittedStructs(t *testing.T) {
	sent := parse[volume.CreateRequest](t, `{"Name":"v","ClusterVolumeSpec":{"Availability":"active",
		"AccessMode":{"Scope":"single","Sharing":"onewriter","MountVolume":{}}}}`)
	r, err := CreateVolume(sent)
	if err != nil {
		t.Fatal(err)
	}
	v := &controlpb.VolumeView{Volume: &clusterpb.Volume{Spec: r.GetSpec(), Policy: r.GetPolicy(), DockerForm: r.GetDockerForm()}}
	wantSameJSON(t, *sent.ClusterVolumeSpec, ShowVolume(v).ClusterVolume.Spec)
	sent.ClusterVolumeSpec.CapacityRange = new(volume.CapacityRange)
	if _, err := UpdateVolume(v, *sent.ClusterVolumeSpec); err != nil {
		t.Errorf("an empty capacity range counts as a change: %v", err)
	}
}

func TestSecretTargetStaysInTheContainer(t *testing.T) {
	// An empty path means that the target is rejected.
	for target, want := range map[string]string{
		"../../../../etc/key": "/etc/key", "/../../key": "/key", "a/../key": "/run/secrets/key",
		"..": "", "../..": "", "/a/../": "", "../../proc/key": "",
	} {
		sent := sparse(t, `}`)
		sent.TaskTemplate.ContainerSpec.Secrets = []*swarm.SecretReference{{
			SecretID: "id-of-key", SecretName: "key", File: &swarm.SecretReferenceFileTarget{Name: target, UID: "0", GID: "0"},
		}}
		var got string
		if svc, err := created(sent); err == nil && spec.ValidateService(svc.GetSpec()) == nil {
			got = pod.Main(svc.GetSpec().GetTask()).GetFiles()[0].GetTarget()
		}
		if got != want {
			t.Errorf("target %q is stored as %q, want %q", target, got, want)
		}
	}
}

func TestRequestsThatOnlySwarmAcceptsReadBack(t *testing.T) {
	sent := sparse(t, `,"Placement":{"Constraints":["node.role==master"]}}`)
	sent.TaskTemplate.ContainerSpec.Secrets = []*swarm.SecretReference{{
		SecretID: "id-of-key", SecretName: "key", File: &swarm.SecretReferenceFileTarget{Name: "../key", UID: "0", GID: "0", Mode: 0o400},
	}}
	svc, err := created(sent)
	if err == nil {
		err = spec.ValidateService(svc.GetSpec())
	}
	if err != nil {
		t.Fatal(err)
	}
	if got := pod.Main(svc.GetSpec().GetTask()).GetFiles()[0].GetTarget(); got != "/run/key" {
		t.Errorf("the secret is at %s, want /run/key", got)
	}
	wantSameJSON(t, sent, read(t, svc, false))
}
