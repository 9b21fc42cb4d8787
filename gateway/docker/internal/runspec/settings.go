package runspec

import (
	"cmp"
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strings"

	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"github.com/muster/muster/proto/logdriver"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

const (
	defaultShmBytes = 64 << 20
	defaultRuntime  = "runc"
)

// Settings is a container's configuration as the client sent it, with Docker's defaults and without credentials. It
// is the format of Spec.docker_config.
type Settings struct {
	Config     container.Config
	HostConfig container.HostConfig
}

// Stored returns the settings of a spec. It returns false for a container that was not created by the Engine API.
func Stored(spec *standalonepb.Spec) (s Settings, ok bool) {
	return s, json.Unmarshal(spec.GetDockerConfig(), &s) == nil
}

// setDefaults fills in the defaults that Docker shows in "docker inspect".
func (s *Settings) setDefaults() {
	if path.IsAbs(s.Config.WorkingDir) {
		s.Config.WorkingDir = path.Clean(s.Config.WorkingDir)
	}
	h := &s.HostConfig
	if h.NetworkMode == "" || h.NetworkMode.IsDefault() {
		h.NetworkMode = network.NetworkBridge
	}
	if h.Memory > 0 && h.MemorySwap == 0 {
		h.MemorySwap = 2 * h.Memory
	}
	if h.MemorySwappiness != nil && *h.MemorySwappiness == -1 { // the docker CLI's "unset"
		h.MemorySwappiness = nil
	}
	if h.PidsLimit != nil && *h.PidsLimit <= 0 {
		h.PidsLimit = nil
	}
	if h.PortBindings == nil {
		h.PortBindings = network.PortMap{}
	}
	h.LogConfig = container.LogConfig{Type: cmp.Or(h.LogConfig.Type, logdriver.JSONFile), Config: maps.Collect(maps.All(h.LogConfig.Config))}
	h.RestartPolicy.Name = cmp.Or(h.RestartPolicy.Name, container.RestartPolicyDisabled)
	h.IpcMode, h.CgroupnsMode = cmp.Or(h.IpcMode, container.IPCModePrivate), cmp.Or(h.CgroupnsMode, container.CgroupnsModePrivate)
	h.ShmSize, h.Runtime = cmp.Or(h.ShmSize, defaultShmBytes), cmp.Or(h.Runtime, defaultRuntime)
}

// WithImage returns a container's configuration with the values that it inherits from its image.
func WithImage(c container.Config, image dockerspec.DockerOCIImageConfig) container.Config {
	c.User, c.WorkingDir, c.StopSignal = cmp.Or(c.User, image.User), cmp.Or(c.WorkingDir, image.WorkingDir), cmp.Or(c.StopSignal, image.StopSignal)
	// Clients recreate containers from this configuration, and an image must not select a named volume for them.
	volumes := maps.Clone(image.Volumes)
	maps.DeleteFunc(volumes, func(written string, _ struct{}) bool { return driveLetter.MatchString(written) })
	c.Labels, c.Volumes = union(image.Labels, c.Labels), union(volumes, c.Volumes)
	if len(c.Volumes) == 0 {
		c.Volumes = nil
	}
	exposed := make(network.PortSet)
	for written := range image.ExposedPorts {
		if p, err := network.ParsePort(written); err == nil { // an image may declare any string
			exposed[p] = struct{}{}
		}
	}
	c.ExposedPorts = union(exposed, c.ExposedPorts)
	overridden := make(map[string]bool)
	for _, entry := range c.Env {
		overridden[envName(entry)] = true
	}
	c.Env = slices.Concat(c.Env, slices.DeleteFunc(slices.Clone(image.Env), func(entry string) bool { return overridden[envName(entry)] }))
	if len(c.Entrypoint) == 0 && len(c.Cmd) == 0 {
		c.Cmd = image.Cmd
	}
	if c.Entrypoint == nil {
		c.Entrypoint = image.Entrypoint
	} else if slices.Equal(c.Entrypoint, []string{""}) {
		c.Entrypoint = []string{}
	}
	c.Healthcheck = inheritHealthcheck(c.Healthcheck, image.Healthcheck)
	return c
}

func envName(entry string) string {
	name, _, _ := strings.Cut(entry, "=")
	return name
}

// union returns a new map with the entries of both maps. If both have a key, the second map's value wins.
func union[K comparable, V any](base, over map[K]V) map[K]V {
	all := maps.Collect(maps.All(base))
	maps.Copy(all, over)
	return all
}

func inheritHealthcheck(own, image *container.HealthConfig) *container.HealthConfig {
	if own == nil || image == nil {
		return cmp.Or(own, image)
	}
	merged := &container.HealthConfig{
		Test: own.Test, Interval: cmp.Or(own.Interval, image.Interval), Timeout: cmp.Or(own.Timeout, image.Timeout), Retries: cmp.Or(own.Retries, image.Retries),
		StartPeriod: cmp.Or(own.StartPeriod, image.StartPeriod), StartInterval: cmp.Or(own.StartInterval, image.StartInterval),
	}
	if len(own.Test) == 0 {
		merged.Test = image.Test
	}
	return merged
}
