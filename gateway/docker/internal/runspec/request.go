// Package runspec converts between the Engine API's container configuration and the spec of a standalone container. The
// package is pure: it makes no calls and does not modify its arguments.
//
// Each field of a request is converted, rejected with a reason, or discarded with a warning. A test checks this for
// every field of Docker's types. The node validates the resulting spec. This package checks a setting only if the
// conversion loses it, or if Docker's rule or message differs from the one that containers share with services.
package runspec

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"github.com/muster/muster/gateway/docker/rest"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// Request is the body that creates a container, in any supported API version.
type Request struct {
	Config
	HostConfig       hostConfig
	NetworkingConfig network.NetworkingConfig
	// MacAddress applies to the first network. API 1.44 moved it to the endpoint.
	MacAddress network.HardwareAddr
	// Runtime is where docker-py's low-level client sends HostConfig.Runtime.
	Runtime string
	// Name, Platform and AuthConfig are parameters that dockerode and docker-java repeat in the body. They are
	// discarded, as in Docker.
	Name, Platform string
	AuthConfig     json.RawMessage
}

// Config is a container's configuration in a request.
type Config struct {
	container.Config
	// These fields replace those of container.Config, which do not accept a single string.
	Cmd, Entrypoint, Shell words
}

// Docker returns the configuration in Docker's type.
func (c Config) Docker() container.Config {
	c.Config.Cmd, c.Config.Entrypoint, c.Config.Shell = c.Cmd, c.Entrypoint, c.Shell
	return c.Config
}

type hostConfig struct {
	container.HostConfig
	// These fields replace those of container.HostConfig, which do not accept a single string.
	CapAdd, CapDrop words
	kernelMemory
}

// kernelMemory has the limits that Docker's types no longer have.
type kernelMemory struct{ KernelMemory, KernelMemoryTCP int64 }

// words is a list of strings, which JSON may also encode as one string.
type words []string

func (w *words) UnmarshalJSON(data []byte) error {
	if data[0] == '"' {
		data = slices.Concat([]byte("["), data, []byte("]"))
	}
	return json.Unmarshal(data, (*[]string)(w))
}

// Convert returns the spec for a request, and warnings about the settings that have no effect. Its errors are
// responses with the status 400.
func Convert(r Request) (*standalonepb.Spec, []string, error) {
	c := &converter{Settings: Settings{r.Docker(), r.HostConfig.HostConfig}, spec: &standalonepb.Spec{Runtime: new(standalonepb.Runtime)}}
	c.HostConfig.CapAdd, c.HostConfig.CapDrop = r.HostConfig.CapAdd, r.HostConfig.CapDrop
	c.spec.IpcPrivate = c.HostConfig.IpcMode.IsPrivate() // before the default is filled in
	c.HostConfig.Runtime = cmp.Or(c.HostConfig.Runtime, r.Runtime)
	if c.setDefaults(); !convertTask(c) {
		return nil, nil, c.err
	}
	convertProcess(c)
	convertLog(c, r.HostConfig.LogConfig.Type == "")
	convertMounts(c)
	convertNamespaces(c)
	convertSecurity(c)
	convertDevices(c)
	convertResources(c, r.HostConfig.kernelMemory)
	convertRestart(c)
	convertNetworks(c, r.NetworkingConfig.EndpointsConfig, r.MacAddress)
	convertPorts(c)
	return c.result()
}

// converter builds a spec from settings. It keeps the first error, so that its steps need not return one.
type converter struct {
	Settings
	spec     *standalonepb.Spec
	warnings []string
	err      error
}

// rejectIf records an error if the condition holds.
func (c *converter) rejectIf(condition bool, format string, args ...any) {
	if condition && c.err == nil {
		c.err = rest.Invalidf(format, args...)
	}
}

// check records err, unless it is nil.
func (c *converter) check(err error) {
	if err != nil {
		c.rejectIf(true, "%s", rest.ErrorOf(err).Message)
	}
}

func (c *converter) warnIf(condition bool, format string, args ...any) {
	if condition {
		c.warnings = append(c.warnings, fmt.Sprintf(format, args...))
	}
}

// result stores the settings in the spec and returns it.
func (c *converter) result() (_ *standalonepb.Spec, warnings []string, err error) {
	if c.err != nil {
		return nil, nil, c.err
	}
	c.spec.DockerConfig, err = json.Marshal(c.Settings)
	return c.spec, c.warnings, err
}
