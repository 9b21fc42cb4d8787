package spec

import (
	"cmp"
	"encoding/json"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/profiles/seccomp"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/device"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
)

// Unconfined is the profile, of seccomp or AppArmor, that refuses nothing.
const Unconfined = "unconfined"

// Short names of the modes of namespaces.
const (
	private = clusterpb.NamespaceMode_NAMESPACE_MODE_PRIVATE
	onHost  = clusterpb.NamespaceMode_NAMESPACE_MODE_HOST
	without = clusterpb.NamespaceMode_NAMESPACE_MODE_NONE
)

var (
	deviceRule  = regexp.MustCompile(`^[abc] ([0-9]{1,7}|\*):([0-9]{1,7}|\*) [rwm]{1,3}$`)
	permissions = regexp.MustCompile(`^[rwm]{0,3}$`)
	profileName = regexp.MustCompile(`^[^\s]{1,253}$`)
)

// validateConfinement refuses what a container cannot be kept to, or let free of.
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
		return invalid("apparmor profile %s: use the name of one, or %s", text.Quote(p), Unconfined)
	}
	return nil
}

// validateNamespaces refuses what would change the node where a task is in a
// namespace of it.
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
		return invalid("hostname %s: with uts host a task has its node's", text.Quote(t.GetHostname()))
	case shm < 0 || shm > maxMemory:
		return invalid("shm size %d: use up to 1 PiB, or 0 for 64 MiB", shm)
	case shm != 0 && ipc == onHost:
		return invalid("shm size: with ipc host a task has its node's /dev/shm")
	case shm != 0 && ipc == without:
		return invalid("shm size: with ipc none a task has no /dev/shm")
	case ipc == onHost:
		for _, key := range slices.Sorted(maps.Keys(t.GetSysctls())) {
			if !strings.HasPrefix(key, "net.") {
				return invalid("sysctl %s: with ipc host it would be the node's", key)
			}
		}
	}
	return nil
}

// UsernsIDs is how many users, and how many groups, a user namespace has.
const UsernsIDs = 1 << 16

// validateUserns refuses what only the node's root could have.
func validateUserns(t *clusterpb.TaskSpec) error {
	if !t.GetUserns() {
		return nil
	}
	if shared := HostNamespaces(t); len(shared) > 0 {
		return invalid("userns auto: a task with %s host needs userns host", shared[0])
	}
	for _, c := range t.GetContainers() {
		if c.GetPrivileged() {
			return invalid("userns auto: a privileged container needs userns host")
		}
		if id := highestID(c); id >= UsernsIDs {
			return invalid("userns auto: user or group %d: use 0 to %d", id, UsernsIDs-1)
		}
		for _, d := range c.GetDevices() {
			if DeviceTarget(d) != d.GetPath() { // runc binds it from the same path of the node
				return invalid("userns auto: device %s must keep its path in the container", d.GetPath())
			}
		}
	}
	return nil
}

// highestID returns the highest number that a container's spec gives for a user or group,
// of its process or of its files. Only the image knows what names stand for.
func highestID(c *clusterpb.ContainerSpec) (highest uint32) {
	for _, name := range slices.Concat(strings.Split(c.GetUser(), ":"), c.GetGroups()) {
		if id, err := strconv.ParseUint(name, 10, 32); err == nil {
			highest = max(highest, uint32(id))
		}
	}
	for _, ref := range c.GetFiles() {
		highest = max(highest, ref.GetUid(), ref.GetGid())
	}
	return highest
}

// HostNamespaces names the namespaces that a task shares with its node, as their
// flags do: network, pid, ipc, uts, cgroupns.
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

// seccompActions are what a profile may do about a system call. One that asks an
// agent has nobody to ask.
func seccompActions() []specs.LinuxSeccompAction {
	return []specs.LinuxSeccompAction{
		specs.ActAllow, specs.ActErrno, specs.ActKill, specs.ActKillProcess, specs.ActKillThread, specs.ActLog, specs.ActTrace, specs.ActTrap,
	}
}

// validateSeccomp refuses what is no profile of Docker's. Which of its rules hold
// depends on the node, and names of calls that a kernel does not have are left out there.
func validateSeccomp(profile string) error {
	if profile == "" || profile == Unconfined {
		return nil
	}
	var p seccomp.Seccomp
	if err := json.Unmarshal([]byte(profile), &p); err != nil {
		return invalid("seccomp profile: use %s, or JSON as Docker's default.json: %v", Unconfined, err)
	}
	actions := []specs.LinuxSeccompAction{p.DefaultAction}
	for _, call := range p.Syscalls {
		if call == nil || (call.Name == "") == (len(call.Names) == 0) { //nolint:staticcheck // old profiles have a name
			return invalid("seccomp profile: each of its syscalls has names, or a name")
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
				return invalid("CDI device %s: its spec on the node sets paths and permissions", text.Quote(d.GetPath()))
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
			return invalid("two devices are to be %s in the container", DeviceTarget(d))
		}
		seen[DeviceTarget(d)] = true
	}
	return shape("device cgroup rule", deviceRule, maxDomain, `TYPE MAJOR:MINOR PERMISSIONS such as "c 13:* rwm"`, c.GetDeviceRules()...)
}

// validateDevicePath refuses what can be no device of a node in its one form. A node
// looks through whole directories, and /proc has no end.
func validateDevicePath(p string) error {
	if !device.IsPath(p) || path.Clean(p) != p || len(p) > maxPath {
		return invalid("device %s: use a path in /dev such as /dev/fuse", text.Quote(p))
	}
	return nil
}

// DeviceTarget is where a container has a device.
func DeviceTarget(d *clusterpb.Device) string { return cmp.Or(d.GetTarget(), d.GetPath()) }

// DevicePermissions are what a container may do with a device.
func DevicePermissions(d *clusterpb.Device) string { return cmp.Or(d.GetPermissions(), "rwm") }

// confinementMeaning writes down in one way how the tasks of t are kept apart.
func confinementMeaning(t *clusterpb.TaskSpec) {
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
