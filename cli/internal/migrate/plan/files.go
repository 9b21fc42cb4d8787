package plan

import (
	"bytes"
	"path"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"
)

const needsManager = `only a cluster stores it: run "muster swarm init", or select a manager with --host`

func (p planner) secrets() (steps []Step) {
	if s := p.src.Info.Swarm; s.LocalNodeState != swarm.LocalNodeStateInactive && s.LocalNodeState != "" && !s.ControlAvailable {
		return []Step{{Object: Object{Secret, "*"}, Status: Manual, Detail: "this host is not an active Swarm manager: run the command on one too, for secrets and configs"}}
	}
	for _, secret := range p.src.Secrets {
		if p.includes(Object{Secret, secret.Spec.Name}, secret.Spec.Labels) {
			steps = append(steps, p.secret(secret))
		}
	}
	return steps
}

func (p planner) secret(secret swarm.Secret) Step {
	s := Step{Object: Object{Secret, secret.Spec.Name}, File: secret.Spec, Mounts: p.mountsOf(secret.ID)}
	switch {
	case p.dst.Secrets[s.Name]:
		return s.with(Present, "not compared, because muster never returns a value")
	case secret.Spec.Driver != nil && secret.Spec.Driver.Name != "":
		return s.with(Manual, `plugin %s provides the value: run it on the managers, and use "muster secret create --driver"`, secret.Spec.Driver.Name)
	case secret.Spec.Templating != nil && secret.Spec.Templating.Name != "":
		return s.with(Manual, `containers have only the rendered template: use "muster secret create --template-driver golang"`)
	case !p.dst.Manager:
		return s.with(Blocked, needsManager)
	case p.src.Remote != "":
		return s.with(Blocked, "%s", p.src.Remote)
	case len(s.Mounts) == 0:
		return s.with(Blocked, `no running container on this host mounts it: run "docker service create --constraint node.id==%s --secret %s busybox sleep 1d"`,
			p.src.Info.Swarm.NodeID, s.Name)
	}
	return s.with(Copy, "")
}

// mountsOf locates a secret in the host's running containers. It uses the spec of each task, because the service may
// since have put another secret at the same path.
func (p planner) mountsOf(secretID string) (mounts []Mount) {
	running := make(map[string]bool)
	for _, c := range p.src.Containers {
		running[c.ID] = c.State == container.StateRunning || c.State == container.StatePaused
	}
	for _, t := range p.src.Tasks {
		if t.Spec.ContainerSpec == nil || t.Status.ContainerStatus == nil || !running[t.Status.ContainerStatus.ContainerID] {
			continue
		}
		for _, ref := range t.Spec.ContainerSpec.Secrets {
			if ref.SecretID != secretID || ref.File == nil {
				continue
			}
			at := ref.File.Name
			if !path.IsAbs(at) {
				at = path.Join("/run/secrets", at)
			}
			mounts = append(mounts, Mount{t.Status.ContainerStatus.ContainerID, at})
		}
	}
	return mounts
}

func (p planner) configs() (steps []Step) {
	for _, config := range p.src.Configs {
		if p.includes(Object{Config, config.Spec.Name}, config.Spec.Labels) {
			steps = append(steps, p.config(config.Spec))
		}
	}
	return steps
}

func (p planner) config(spec swarm.ConfigSpec) Step {
	s := Step{Object: Object{Config, spec.Name}, File: swarm.SecretSpec{Annotations: spec.Annotations, Data: spec.Data, Templating: spec.Templating}}
	switch content, exists := p.dst.Configs[s.Name]; {
	case exists && bytes.Equal(content, spec.Data):
		return s.with(Present, "")
	case exists:
		return s.with(Blocked, `muster has other content under this name: remove it with "muster config rm", or use --skip`)
	case !p.dst.Manager:
		return s.with(Blocked, needsManager)
	}
	return s.with(Copy, "")
}
