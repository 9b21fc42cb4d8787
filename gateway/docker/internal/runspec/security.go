package runspec

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/container"

	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/device"
)

// maxGPUs limits the count of a device request.
const maxGPUs = 1024

func convertNamespaces(c *converter) {
	h, t := c.HostConfig, c.spec.GetTask()
	c.rejectIf(!h.PidMode.Valid(), "invalid PID mode: %s", h.PidMode)
	c.rejectIf(!h.IpcMode.Valid() || h.IpcMode.IsContainer() && h.IpcMode.Container() == "", "invalid IPC mode: %s", h.IpcMode)
	c.rejectIf(!h.UTSMode.Valid(), "invalid UTS mode: %s", h.UTSMode)
	c.rejectIf(!h.CgroupnsMode.Valid(), "invalid cgroup namespace mode: %s", h.CgroupnsMode)
	c.rejectIf(!h.UsernsMode.Valid(), "invalid UsernsMode: %s", h.UsernsMode)
	c.rejectIf(h.ShmSize < 0, "SHM size can not be less than 0")
	c.warnIf(h.Cgroup != "", "Cgroup is discarded: a container has its own cgroup. Use CgroupParent to group containers.")
	t.Pid, t.Ipc, t.Uts, t.Cgroupns = namespace(h.PidMode), namespace(h.IpcMode), namespace(h.UTSMode), namespace(h.CgroupnsMode)
	c.spec.PidContainer, c.spec.IpcContainer = h.PidMode.Container(), h.IpcMode.Container()
	if h.IpcMode.IsPrivate() || h.IpcMode.IsShareable() { // otherwise the container has no /dev/shm of its own
		t.ShmBytes = h.ShmSize
	}
}

// namespace converts a namespace mode that has already been validated. Any mode other than private, host and none, such
// as "shareable" or "container:NAME", converts to the unspecified mode, which means a private namespace.
func namespace[Mode ~string](mode Mode) clusterpb.NamespaceMode {
	converted, _ := flags.IPC.Parse(string(mode))
	return converted
}

func convertSecurity(c *converter) {
	h, out := c.HostConfig, c.container()
	out.Privileged = h.Privileged
	for _, written := range h.SecurityOpt {
		applySecurityOpt(c, written)
	}
	// A nil list selects the default paths. The docker CLI sends two empty lists for systempaths=unconfined.
	cleared := h.MaskedPaths != nil && len(h.MaskedPaths) == 0 || h.ReadonlyPaths != nil && len(h.ReadonlyPaths) == 0
	c.rejectIf(cleared && (h.MaskedPaths == nil || h.ReadonlyPaths == nil), "MaskedPaths and ReadonlyPaths: if one of them is empty, specify both")
	out.OpenPaths = out.GetOpenPaths() || cleared
	c.spec.Runtime.MaskedPaths, c.spec.Runtime.ReadonlyPaths = h.MaskedPaths, h.ReadonlyPaths
}

func applySecurityOpt(c *converter, written string) {
	key, value := written, ""
	if at := strings.IndexAny(written, "=:"); at >= 0 {
		key, value = written[:at], written[at+1:]
	}
	switch {
	case key == "seccomp" && value != "builtin":
		// Store the value directly, because it is the profile itself. The parser of --security-opt would treat it as a
		// file name.
		c.container().Seccomp = value
	case key == "label" || key == "disable":
		c.warnIf(key == "label" && value != "disable", "Security option %s is discarded: containers have no SELinux labels.", written)
	case key == "writable-cgroups":
		writable, err := strconv.ParseBool(cmp.Or(value, "true"))
		c.rejectIf(err != nil, "invalid --security-opt %q: must be true or false", written)
		c.spec.Runtime.WritableCgroups = writable
	default:
		option, err := flags.SecurityOpt.Parse(written)
		c.rejectIf(err != nil, "invalid --security-opt %q: %v", written, err)
		flags.SetSecurityOpt(c.container(), option)
	}
}

func convertDevices(c *converter) {
	out := c.container()
	out.DeviceRules = c.HostConfig.DeviceCgroupRules
	for _, d := range c.HostConfig.Devices {
		converted := &clusterpb.Device{Path: d.PathOnHost}
		if !device.IsCDI(d.PathOnHost) {
			c.rejectIf(!device.IsPath(d.PathOnHost), "device %q: not a device node in /dev, such as /dev/fuse", d.PathOnHost)
			converted.Target, converted.Permissions = d.PathInContainer, d.CgroupPermissions
		}
		out.Devices = append(out.Devices, converted)
	}
	for _, r := range c.HostConfig.DeviceRequests {
		c.rejectIf(len(r.Options) > 0, "DeviceRequests.Options is not supported: the node's CDI spec configures the device")
		names := r.DeviceIDs
		if r.Driver != "cdi" {
			names = gpus(c, r)
		}
		for _, name := range names {
			c.rejectIf(!device.IsCDI(name), "DeviceRequests: %q is not a CDI device name such as vendor.com/class=name", name)
			out.Devices = append(out.Devices, &clusterpb.Device{Path: name})
		}
	}
}

// gpus returns the CDI names of the requested GPUs. As in Docker, a count selects the first GPUs.
func gpus(c *converter, r container.DeviceRequest) []string {
	wantsGPU := slices.ContainsFunc(r.Capabilities, func(set []string) bool { return slices.Contains(set, "gpu") })
	c.rejectIf(r.Driver == "" && !wantsGPU, "DeviceRequests: could not select device driver %q with capabilities: %v", r.Driver, r.Capabilities)
	c.rejectIf(r.Count != 0 && len(r.DeviceIDs) > 0, "cannot set both Count and DeviceIDs on device request")
	c.rejectIf(r.Count > maxGPUs, "DeviceRequests: use a Count of at most %d", maxGPUs)
	ids := slices.Clone(r.DeviceIDs)
	for i := range min(r.Count, maxGPUs) {
		ids = append(ids, strconv.Itoa(i))
	}
	if r.Count < 0 {
		ids = []string{device.All}
	}
	if len(ids) == 0 {
		return nil
	}
	request, err := flags.GPUs.Parse("driver=" + cmp.Or(r.Driver, "nvidia") + ",device=" + strings.Join(ids, ","))
	c.rejectIf(err != nil, "DeviceRequests: invalid driver %q or devices %q", r.Driver, ids)
	return request.Devices
}
