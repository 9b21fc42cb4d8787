package decode

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"github.com/muster/muster/convert/docker"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/pod"
)

// serviceForm returns the values that are lost when a valid request is converted. These values let clients read the
// service back as it was sent. restarts is the service's restart number after the request.
func serviceForm(s ServiceSpec, restarts uint64) *clusterpb.DockerForm {
	sent := recordable(s)
	shown, _ := normalized(sent)
	return &clusterpb.DockerForm{
		Fields: lostFields(sent, shown), Image: sent.TaskTemplate.ContainerSpec.Image,
		OmitPlatforms: len(platforms(s)) == 0, ForceUpdateOffset: s.TaskTemplate.ForceUpdate - restarts,
	}
}

// recordable returns a copy of s without the values that must not be recorded: confidential values, and values
// that can change while the spec stays the same. List elements get the defaults that Docker would store.
func recordable(s ServiceSpec) swarm.ServiceSpec {
	out, c := s.ServiceSpec, orZero(s.TaskTemplate.ContainerSpec)
	t := &out.TaskTemplate
	t.ContainerSpec, t.Networks, t.ForceUpdate = &c, s.attachments(), 0
	if t.Placement != nil {
		t.Placement = new(*t.Placement)
		t.Placement.Platforms = nil
	}
	if t.LogDriver != nil { // drop the log options, which may include credentials
		t.LogDriver = &swarm.Driver{Name: t.LogDriver.Name}
	}
	c.Env = maskValues(c.Env)
	c.Mounts = edited(c.Mounts, func(m *mount.Mount) { m.Type = cmp.Or(m.Type, mount.TypeBind) })
	if slices.ContainsFunc(c.Mounts, mayContainPassword) {
		c.Mounts = nil
	}
	c.Secrets = edited(c.Secrets, func(ref **swarm.SecretReference) {
		*ref = &swarm.SecretReference{SecretName: orZero(*ref).SecretName, File: orZero(*ref).File}
	})
	c.Configs = edited(c.Configs, func(ref **swarm.ConfigReference) {
		*ref = &swarm.ConfigReference{ConfigName: orZero(*ref).ConfigName, File: orZero(*ref).File}
	})
	if e := out.EndpointSpec; e != nil {
		out.EndpointSpec = &swarm.EndpointSpec{Mode: e.Mode, Ports: edited(e.Ports, setPortDefaults)}
	}
	return out
}

// mayContainPassword reports whether a volume has file system options, which can contain a CIFS password.
func mayContainPassword(m mount.Mount) bool {
	return orZero(orZero(m.VolumeOptions).DriverConfig).Options["o"] != ""
}

// edited returns a copy of list in which edit has changed each element.
func edited[T any](list []T, edit func(*T)) []T {
	list = slices.Clone(list)
	for i := range list {
		edit(&list[i])
	}
	return list
}

// maskValues replaces each NAME=VALUE entry with "", and keeps the entries that are only a name. It returns nil if
// every entry has a value. The values are not recorded because the spec already stores them. If the values were
// recorded, a copy would remain after a user removed the variables from the spec.
func maskValues(env []string) []string {
	masked := edited(env, func(entry *string) {
		if strings.Contains(*entry, "=") {
			*entry = ""
		}
	})
	if strings.Join(masked, "") == "" {
		return nil
	}
	return masked
}

// unmaskValues replaces the empty entries in a result of maskValues with the variables in env, in order. It
// appends any variables that are left.
func unmaskValues(masked, env []string) (out []string) {
	for _, name := range masked {
		if name != "" {
			out = append(out, name)
		} else if len(env) > 0 {
			out, env = append(out, env[0]), env[1:]
		}
	}
	return append(out, env...)
}

// normalized converts s to muster's spec and back. Two specs have the same meaning if the results are equal.
func normalized(s swarm.ServiceSpec) (_ swarm.ServiceSpec, valid bool) {
	var r reader
	ours := serviceSpec(&r, ServiceSpec{ServiceSpec: s})
	return plainSpec(docker.ServiceSpecOf(ours, nil, nil, 0), ours, false), r.err == nil
}

// asSent rewrites a spec to match the last request that an Engine API client sent. The "shown" argument is the stored
// spec r, converted to Docker's format.
func asSent(shown swarm.ServiceSpec, r *clusterpb.SpecRecord) swarm.ServiceSpec {
	form, c := r.GetDockerForm(), *shown.TaskTemplate.ContainerSpec
	shown.TaskTemplate.ContainerSpec.Env = nil
	if len(form.GetFields()) > 0 {
		meaning, _ := normalized(shown)
		shown = restoreFields(shown, form.GetFields(), func(s swarm.ServiceSpec) bool {
			other, valid := normalized(s)
			return valid && reflect.DeepEqual(other, meaning)
		})
	}
	t := &shown.TaskTemplate
	t.ContainerSpec.Env = unmaskValues(t.ContainerSpec.Env, c.Env)
	for i, ref := range c.Secrets {
		t.ContainerSpec.Secrets[i].SecretID = ref.SecretID
	}
	for i, ref := range c.Configs {
		t.ContainerSpec.Configs[i].ConfigID = ref.ConfigID
	}
	if hasImageOf(form, r) {
		t.ContainerSpec.Image = form.GetImage()
	}
	if form.GetOmitPlatforms() && t.Placement != nil {
		t.Placement.Platforms = nil
	}
	fillEmpty(t)
	t.ForceUpdate += form.GetForceUpdateOffset()
	return shown
}

// fillEmpty sets the fields that Docker stores even if the request has an empty struct.
func fillEmpty(t *swarm.TaskSpec) {
	if p := t.RestartPolicy; p != nil {
		p.Condition, p.MaxAttempts = cmp.Or(p.Condition, swarm.RestartPolicyConditionAny), cmp.Or(p.MaxAttempts, new(uint64))
	}
	privileges := orZero(t.ContainerSpec.Privileges)
	if s := privileges.Seccomp; s != nil {
		s.Mode = cmp.Or(s.Mode, swarm.SeccompModeDefault)
	}
	if a := privileges.AppArmor; a != nil {
		a.Mode = cmp.Or(a.Mode, swarm.AppArmorModeDefault)
	}
}

// hasImageOf reports whether the image in the form is the image of r, with or without its digest.
func hasImageOf(form *clusterpb.DockerForm, r *clusterpb.SpecRecord) bool {
	task := r.GetSpec().GetTask()
	ref, err := image.Parse(form.GetImage())
	return err == nil && (isSameReference(ref, pod.Main(task).GetImage()) || isSameReference(ref, pod.Image(task, r.GetImages())))
}

// insertEmpty adds the empty structs that Docker counts among the defaults.
func insertEmpty(t *swarm.TaskSpec) {
	t.Resources = cmp.Or(t.Resources, new(swarm.ResourceRequirements))
	t.Placement = cmp.Or(t.Placement, new(swarm.Placement))
	t.ContainerSpec.DNSConfig = cmp.Or(t.ContainerSpec.DNSConfig, new(swarm.DNSConfig))
}

// omitDefaults clears the restart delay and the monitor periods in the shown spec if the written spec does not set
// them. Docker does not fill in their defaults either.
func omitDefaults(shown *swarm.ServiceSpec, written *clusterpb.ServiceSpec) {
	if p := shown.TaskTemplate.RestartPolicy; p != nil && written.GetTask().GetRestart().GetDelay() == nil {
		p.Delay = nil
	}
	if u := shown.UpdateConfig; u != nil && written.GetUpdate().GetMonitor() == nil {
		u.Monitor = 0
	}
	if u := shown.RollbackConfig; u != nil && written.GetRollback().GetMonitor() == nil {
		u.Monitor = 0
	}
}
