package text

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/moby/moby/api/types/blkiodev"
	"github.com/moby/moby/api/types/container"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/human"
)

// securityText formats a security option. A seccomp profile is shown as its digest, because it has
// hundreds of lines.
func securityText(o docker.SecurityOpt) string {
	if profile, ok := strings.CutPrefix(string(o), "seccomp={"); ok {
		return fmt.Sprintf("seccomp=profile %.6x", sha256.Sum256([]byte("{"+profile)))
	}
	return string(o)
}

func deviceText(d container.DeviceMapping) string {
	text := d.PathOnHost
	if d.PathInContainer != d.PathOnHost {
		text += ":" + d.PathInContainer
	}
	if d.CgroupPermissions != "rwm" {
		text += ":" + d.CgroupPermissions
	}
	return text
}

func rateText(d blkiodev.ThrottleDevice) string { return d.String() }

func (p layout) confinement(c docker.Confinement) {
	if c.Privileged {
		p.line(1, "Privileged", true)
	}
	for _, o := range c.SecurityOpt {
		p.line(1, "Security", securityText(o))
	}
	for _, d := range c.Devices {
		p.line(1, "Device", deviceText(d))
	}
	p.line(1, "Device rules", strings.Join(c.DeviceCgroupRules, ", "))
	p.line(1, "PID", c.PidMode)
	p.line(1, "IPC", c.IpcMode)
	p.line(1, "UTS", c.UTSMode)
	p.line(1, "Cgroups", c.CgroupnsMode)
	p.line(1, "User namespace", c.UsernsMode)
	if c.ShmSize != 0 {
		p.line(1, "Shared memory", human.Memory(c.ShmSize))
	}
}

// shares writes the Shares section: swap, OOM kill, CPU shares, cpusets and block I/O. It writes nothing if there
// are none.
func (p layout) shares(r *docker.ResourceRequirements) {
	var lines strings.Builder
	layout{&lines}.eachShare(r)
	if lines.Len() > 0 {
		p.section("Shares")
		fmt.Fprint(p.w, lines.String())
	}
}

func (p layout) eachShare(r *docker.ResourceRequirements) {
	switch n := r.SwapBytes; {
	case n == nil:
	case *n < 0:
		p.line(1, "Swap", "unlimited")
	default:
		p.line(1, "Swap", human.Memory(*n))
	}
	if r.MemorySwappiness != nil {
		p.line(1, "Swappiness", *r.MemorySwappiness)
	}
	l := r.Limits
	if l.OomKillDisable {
		p.line(1, "OOM kill", "disabled")
	}
	number(p, "CPU shares", l.CPUShares)
	p.line(1, "CPUs", l.CpusetCpus)
	p.line(1, "Memory nodes", l.CpusetMems)
	number(p, "Block I/O weight", l.BlkioWeight)
	for _, rate := range []struct {
		label string
		list  []blkiodev.ThrottleDevice
	}{
		{"Read bytes/s", l.BlkioDeviceReadBps},
		{"Write bytes/s", l.BlkioDeviceWriteBps},
		{"Reads/s", l.BlkioDeviceReadIOps},
		{"Writes/s", l.BlkioDeviceWriteIOps},
	} {
		for _, d := range rate.list {
			p.line(1, rate.label, rateText(d))
		}
	}
}
