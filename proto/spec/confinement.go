package spec

import (
	"cmp"
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/profiles/seccomp"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/device"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
)

// Unconfined is the seccomp or AppArmor profile that allows everything.
const Unconfined = "unconfined"

// DefaultAppArmor is Docker's name for the default AppArmor profile. It selects the node's default profile.
const DefaultAppArmor = "docker-default"

// Short names of the modes of namespaces.
const (
	private = clusterpb.NamespaceMode_NAMESPACE_MODE_PRIVATE
	onHost  = clusterpb.NamespaceMode_NAMESPACE_MODE_HOST
	without = clusterpb.NamespaceMode_NAMESPACE_MODE_NONE
)

var (
	deviceRule  = lazyregexp.New(`^[abc] ([0-9]{1,7}|\*):([0-9]{1,7}|\*) [rwm]{1,3}$`)
	permissions = lazyregexp.New(`^[rwm]{0,3}$`)
	profileName = lazyregexp.New(`^[^\s]{1,253}$`)
)

// validateConfinement rejects invalid isolation and privilege settings.
func validateConfinement(t *clusterpb.TaskSpec) error {
	c := pod.Main(t)
	for _, check := range []error{
		validateNamespaces(t), validateUserns(t), validateSeccomp(c.GetSeccomp()), validateDevices(c),
	} {
		if check != nil {
			return check
		}
	}
	if p := c.GetApparmor(); p != "" && !profileName.MatchString(p) {
		return invalid("apparmor profile %s: use a profile name, or %s", text.Quote(p), Unconfined)
	}
	return nil
}

// validateNamespaces rejects settings that would modify the node when a task shares a host
// namespace.
func validateNamespaces(t *clusterpb.TaskSpec) error {
	for _, n := range []struct {
		name string
		mode clusterpb.NamespaceMode
	}{{"pid", t.GetPid()}, {"uts", t.GetUts()}, {"cgroupns", t.GetCgroupns()}} {
		if n.mode == without {
			return invalid("%s none: use private or host", n.name)
		}
	}
	switch shm, ipc := t.GetShmBytes(), t.GetIpc(); {
	case t.GetUts() == onHost && t.GetHostname() != "":
		return invalid(`hostname %s: cannot be set when uts is "host": the task uses the node's hostname`,
			text.Quote(t.GetHostname()))
	case shm < 0 || shm > maxMemory:
		return invalid("shm size %d: use up to 1 PiB, or 0 for 64 MiB", shm)
	case shm != 0 && ipc == onHost:
		return invalid(`shm size: cannot be set when ipc is "host": the task uses the node's /dev/shm`)
	case shm != 0 && ipc == without:
		return invalid(`shm size: cannot be set when ipc is "none": the task has no /dev/shm`)
	case ipc == onHost:
		for _, key := range slices.Sorted(maps.Keys(t.GetSysctls())) {
			if !strings.HasPrefix(key, "net.") {
				return invalid(`sysctl %s: cannot be set when ipc is "host": it would change the node's setting`, key)
			}
		}
	}
	return nil
}

// UsernsIDs is the number of UIDs in a user namespace, and also the number of GIDs.
const UsernsIDs = 1 << 16

// validateUserns rejects settings that require the node's root user and so cannot work in a user
// namespace.
func validateUserns(t *clusterpb.TaskSpec) error {
	if !t.GetUserns() {
		return nil
	}
	if shared := HostNamespaces(t); len(shared) > 0 {
		return invalid(`userns auto: a task with %s "host" needs userns "host"`, shared[0])
	}
	for _, c := range t.GetContainers() {
		if c.GetPrivileged() {
			return invalid(`userns auto: a privileged container needs userns "host"`)
		}
		if id := highestID(c); id >= UsernsIDs {
			return invalid("userns auto: user or group %d: use 0 to %d", id, UsernsIDs-1)
		}
		for _, d := range c.GetDevices() {
			// A device cannot be renamed, because runc bind-mounts it from the same path on the node.
			if DeviceTarget(d) != d.GetPath() {
				return invalid("userns auto: device %s must keep its path in the container", d.GetPath())
			}
		}
	}
	return nil
}

// highestID returns the highest numeric user or group ID in a container's spec, for its process, tmpfs
// mounts, secrets and configs. Names are skipped, because only the image can resolve them.
func highestID(c *clusterpb.ContainerSpec) (highest uint32) {
	names := slices.Concat(strings.Split(c.GetUser(), ":"), c.GetGroups())
	for _, command := range HookCommands(c) {
		names = append(names, strings.Split(command.GetUser(), ":")...)
	}
	for _, name := range names {
		if id, err := strconv.ParseUint(name, 10, 32); err == nil {
			highest = max(highest, uint32(id))
		}
	}
	for _, ref := range c.GetFiles() {
		highest = max(highest, ref.GetUid(), ref.GetGid())
	}
	for _, m := range c.GetMounts() {
		for _, o := range m.GetTmpfs().GetOptions() {
			highest = max(highest, uint32(tmpfsOwner(o)))
		}
	}
	return highest
}

// HostNamespaces returns the namespaces that a task shares with its node, by their flag names: network,
// pid, ipc, uts, cgroupns.
func HostNamespaces(t *clusterpb.TaskSpec) (names []string) {
	for name, shared := range map[string]bool{
		"network": network.Instead(t) == network.Host,
		"pid":     t.GetPid() == onHost, "ipc": t.GetIpc() == onHost, "uts": t.GetUts() == onHost, "cgroupns": t.GetCgroupns() == onHost,
	} {
		if shared {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// seccompActions returns the actions allowed in a profile. The notify action is excluded because muster
// runs no seccomp agent.
func seccompActions() []specs.LinuxSeccompAction {
	return []specs.LinuxSeccompAction{
		specs.ActAllow, specs.ActErrno, specs.ActKill, specs.ActKillProcess, specs.ActKillThread, specs.ActLog, specs.ActTrace, specs.ActTrap,
	}
}

// validateSeccomp rejects a profile that is not in Docker's format. It does not check the names of system calls:
// each node skips the system calls that its kernel does not have.
func validateSeccomp(profile string) error {
	if profile == "" || profile == Unconfined {
		return nil
	}
	var p seccomp.Seccomp
	if err := json.Unmarshal([]byte(profile), &p); err != nil {
		return invalid("seccomp profile: use %s, or JSON in the format of Docker's default.json: %v", Unconfined, err)
	}
	actions := []specs.LinuxSeccompAction{p.DefaultAction}
	for _, call := range p.Syscalls {
		if call == nil || (call.Name == "") == (len(call.Names) == 0) { //nolint:staticcheck // old profiles have a name
			return invalid("seccomp profile: each syscalls entry must have either names or name")
		}
		actions = append(actions, call.Action)
	}
	for _, a := range actions {
		if !slices.Contains(seccompActions(), a) {
			return invalid("seccomp profile: action %s: use one of %v", text.Quote(string(a)), seccompActions())
		}
	}
	if len(p.Architectures) > 0 && len(p.ArchMap) > 0 {
		return invalid("seccomp profile: it has architectures and archMap: use one of them")
	}
	return nil
}

func validateDevices(c *clusterpb.ContainerSpec) error {
	seen := make(map[string]bool)
	for _, d := range c.GetDevices() {
		if device.IsCDI(d.GetPath()) {
			if d.GetTarget() != "" || d.GetPermissions() != "" {
				return invalid("CDI device %s: omit the target and permissions; the node's CDI spec sets them",
					text.Quote(d.GetPath()))
			}
			continue
		}
		if err := validateDevicePath(d.GetPath()); err != nil {
			return err
		}
		if p := DeviceTarget(d); !path.IsAbs(p) || path.Clean(p) != p || p == "/" || len(p) > maxPath {
			return invalid("device %s in the container: use an absolute path such as /dev/fuse", text.Quote(p))
		}
		if !permissions.MatchString(d.GetPermissions()) {
			return invalid("permissions %s of device %s: use some of r, w and m", text.Quote(d.GetPermissions()), d.GetPath())
		}
		if seen[DeviceTarget(d)] {
			return invalid("two devices are mapped to %s in the container", DeviceTarget(d))
		}
		seen[DeviceTarget(d)] = true
	}
	return validatePattern("device cgroup rule", deviceRule, maxDomain, `TYPE MAJOR:MINOR PERMISSIONS such as "c 13:* rwm"`, c.GetDeviceRules()...)
}

// validateDevicePath requires a clean path under /dev. If the path is a directory, the node scans all of it for
// devices, and a scan of a directory such as /proc would never finish.
func validateDevicePath(p string) error {
	if !device.IsPath(p) || path.Clean(p) != p || len(p) > maxPath {
		return invalid("device %s: use a path in /dev such as /dev/fuse", text.Quote(p))
	}
	return nil
}

// DeviceTarget returns the path of a device inside the container.
func DeviceTarget(d *clusterpb.Device) string { return cmp.Or(d.GetTarget(), d.GetPath()) }

// DevicePermissions returns the container's permissions for a device.
func DevicePermissions(d *clusterpb.Device) string { return cmp.Or(d.GetPermissions(), "rwm") }

// normalizeConfinement normalizes the isolation settings of t.
func normalizeConfinement(t *clusterpb.TaskSpec) {
	for _, mode := range []*clusterpb.NamespaceMode{&t.Pid, &t.Ipc, &t.Uts, &t.Cgroupns} {
		*mode = cmp.Or(*mode, private)
	}
	for _, c := range t.GetContainers() {
		for _, d := range c.GetDevices() {
			d.Target, d.Permissions = DeviceTarget(d), DevicePermissions(d)
		}
		slices.SortFunc(c.GetDevices(), func(a, b *clusterpb.Device) int { return cmp.Compare(a.GetTarget(), b.GetTarget()) })
		c.DeviceRules = asSet(c.GetDeviceRules())
	}
}
