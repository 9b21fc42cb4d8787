package runspec

import (
	"maps"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/convert/docker/decode"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/gateway/docker/rest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/logdriver"
	"github.com/muster/muster/proto/pod"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// hostGateway is the address in ExtraHosts that the node replaces with its own address.
const hostGateway = "host-gateway"

// convertTask converts the settings that containers share with Docker's services. It reports whether it succeeded. The
// later steps need the spec's task, so they must not run after a failure.
func convertTask(c *converter) bool {
	config, h := c.Config, c.HostConfig
	c.rejectIf(config.Image == "", "config cannot be empty in order to create a container")
	c.rejectIf(!h.Isolation.IsDefault(), "invalid isolation (%s): linux only supports 'default'", h.Isolation)
	c.rejectIf(h.OomScoreAdj < -1000 || h.OomScoreAdj > 1000, "Invalid value %d, range for oom score adj is [-1000, 1000]", h.OomScoreAdj)
	c.rejectIf(slices.Contains(h.DNS, netip.Addr{}), "invalid DNS server: the address is empty")
	checkUser(c)
	checkHealthcheck(c)
	mounts, err := c.mounts()
	c.check(err)
	task, err := decode.TaskSpec(swarm.TaskSpec{
		ContainerSpec: &swarm.ContainerSpec{
			Image: config.Image, Labels: config.Labels, Command: config.Entrypoint, Args: config.Cmd, Hostname: config.Hostname,
			Dir: config.WorkingDir, User: strings.TrimSuffix(config.User, ":"), Groups: h.GroupAdd, Init: h.Init, StopSignal: config.StopSignal,
			TTY: config.Tty, OpenStdin: config.OpenStdin, ReadOnly: h.ReadonlyRootfs, Healthcheck: config.Healthcheck,
			Mounts: mounts, Hosts: hosts(c), DNSConfig: &swarm.DNSConfig{Nameservers: h.DNS, Search: h.DNSSearch, Options: h.DNSOptions},
			Sysctls: h.Sysctls, CapabilityAdd: h.CapAdd, CapabilityDrop: h.CapDrop, Ulimits: h.Ulimits, OomScoreAdj: int64(h.OomScoreAdj),
		},
		LogDriver: &swarm.Driver{Name: h.LogConfig.Type, Options: h.LogConfig.Config},
	})
	c.check(err)
	c.spec.Task = task
	return c.err == nil
}

func (c *converter) container() *clusterpb.ContainerSpec { return pod.Main(c.spec.GetTask()) }

func checkUser(c *converter) {
	for part := range strings.SplitSeq(c.Config.User, ":") {
		n, err := strconv.ParseInt(part, 10, 64)
		c.rejectIf(err == nil && (n < 0 || n > math.MaxInt32), "invalid user %q: uids and gids must be in range 0-%d", c.Config.User, math.MaxInt32)
	}
}

func checkHealthcheck(c *converter) {
	h := c.Config.Healthcheck
	if h == nil {
		return
	}
	durations := map[string]time.Duration{"Interval": h.Interval, "Timeout": h.Timeout, "StartPeriod": h.StartPeriod, "StartInterval": h.StartInterval}
	for _, name := range slices.Sorted(maps.Keys(durations)) {
		d := durations[name]
		c.rejectIf(d != 0 && d < container.MinimumDuration, "%s in Healthcheck cannot be less than %s", name, container.MinimumDuration)
	}
	c.rejectIf(h.Retries < 0, "Retries in Healthcheck cannot be negative")
}

// hosts returns ExtraHosts as lines of a hosts file.
func hosts(c *converter) (lines []string) {
	for _, entry := range c.HostConfig.ExtraHosts {
		line, err := flags.ExtraHost.Parse(entry)
		if at := strings.IndexAny(entry, ":="); at > 0 && entry[at+1:] == hostGateway {
			line, err = hostGateway+" "+entry[:at], nil
		}
		c.rejectIf(err != nil, "invalid extra host %q: %v", entry, err)
		lines = append(lines, line)
	}
	return lines
}

// convertProcess converts the settings of the main process that services do not have.
func convertProcess(c *converter) {
	config, h, out := c.Config, c.HostConfig, c.container()
	out.Env = config.Env // a name without a value unsets the image's variable
	c.rejectIf(config.WorkingDir != "" && config.WorkingDir[0] != '/', "the working directory '%s' is invalid, it needs to be an absolute path", config.WorkingDir)
	if config.Entrypoint != nil && len(config.Entrypoint) == 0 {
		out.Command = []string{""} // like [""], an empty Entrypoint list clears the image's entrypoint
	}
	if config.StopTimeout != nil {
		out.StopGracePeriod = Timeout(*config.StopTimeout)
	}
	c.spec.StdinOnce, c.spec.DomainName = config.StdinOnce, config.Domainname

	c.rejectIf(max(h.ConsoleSize[0], h.ConsoleSize[1]) > math.MaxUint16, "ConsoleSize: the height and the width must be 0 to %d", math.MaxUint16)
	c.rejectIf(h.Runtime != defaultRuntime && h.Runtime != "io.containerd.runc.v2",
		"unknown or invalid runtime name: %s: omit it, because the daemon's --oci-runtime selects the runtime", h.Runtime)
	c.rejectIf(len(h.StorageOpt) > 0, "StorageOpt is not supported: the overlayfs snapshotter has no options; use a volume or a tmpfs to limit disk usage")
	c.rejectIf(h.Umask != nil && *h.Umask > 0o777, "invalid Umask: use 0 to 0777")
	_, unnamed := h.Annotations[""]
	c.rejectIf(unnamed, "invalid Annotations: the empty string is not permitted as an annotation key")
	runtime := c.spec.GetRuntime()
	runtime.ConsoleRows, runtime.ConsoleColumns = uint32(h.ConsoleSize[0]), uint32(h.ConsoleSize[1])
	runtime.Annotations, runtime.Umask = h.Annotations, h.Umask
}

// Timeout converts a stop timeout in seconds. A negative timeout is unlimited.
func Timeout(seconds int) *durationpb.Duration {
	return &durationpb.Duration{Seconds: int64(min(max(seconds, -1), math.MaxInt32))}
}

func convertLog(c *converter, isDefault bool) {
	log := c.spec.GetTask().GetLog()
	c.rejectIf(!slices.Contains(logdriver.Names(), log.GetName()),
		"failed to initialize logging driver: logger: no log driver named '%s' is registered", log.GetName())
	for key := range log.GetCredentials() {
		delete(c.HostConfig.LogConfig.Config, key)
	}
	if log.GetOptions()["mode"] == string(container.LogModeBlocking) {
		// Docker's default mode guarantees that no line is dropped. muster always gives that guarantee, because it
		// buffers lines on disk.
		delete(log.GetOptions(), "mode")
	}
	_, err := logdriver.Parse(log)
	if err != nil && strings.Contains(err.Error(), "the driver "+log.GetName()+" supports") {
		err = rest.Invalidf("unknown log opt %s", strings.TrimPrefix(rest.ErrorOf(err).Message, "log option ")) // Docker's words
	}
	c.check(err)
	if isDefault && log.GetOptions()["compress"] == "" {
		// Default to the local driver, unless the option "compress" is set. json-file would write a second copy of the
		// log for collectors. That doubles the writes, and the copy cannot keep up with heavy output.
		log.Name = logdriver.Local
	}
}

func convertRestart(c *converter) {
	policy := c.HostConfig.RestartPolicy
	c.check(container.ValidateRestartPolicy(policy))
	conditions := map[container.RestartPolicyMode]standalonepb.RestartPolicy_Condition{
		container.RestartPolicyOnFailure:     standalonepb.RestartPolicy_CONDITION_ON_FAILURE,
		container.RestartPolicyUnlessStopped: standalonepb.RestartPolicy_CONDITION_UNLESS_STOPPED,
		container.RestartPolicyAlways:        standalonepb.RestartPolicy_CONDITION_ALWAYS,
	}
	c.spec.Restart = &standalonepb.RestartPolicy{Condition: conditions[policy.Name], MaxAttempts: uint32(min(policy.MaximumRetryCount, math.MaxInt32))}
	c.spec.AutoRemove = c.HostConfig.AutoRemove
}
