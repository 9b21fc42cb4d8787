package spec

import (
	"slices"
	"strings"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// AllCapabilities is the wildcard for all capabilities.
const AllCapabilities = "ALL"

// Capabilities are the names of Linux's capabilities, by their numbers
// (include/uapi/linux/capability.h).
func Capabilities() []string {
	return strings.Fields(`
		CAP_CHOWN CAP_DAC_OVERRIDE CAP_DAC_READ_SEARCH CAP_FOWNER CAP_FSETID CAP_KILL CAP_SETGID CAP_SETUID
		CAP_SETPCAP CAP_LINUX_IMMUTABLE CAP_NET_BIND_SERVICE CAP_NET_BROADCAST CAP_NET_ADMIN CAP_NET_RAW
		CAP_IPC_LOCK CAP_IPC_OWNER CAP_SYS_MODULE CAP_SYS_RAWIO CAP_SYS_CHROOT CAP_SYS_PTRACE CAP_SYS_PACCT
		CAP_SYS_ADMIN CAP_SYS_BOOT CAP_SYS_NICE CAP_SYS_RESOURCE CAP_SYS_TIME CAP_SYS_TTY_CONFIG CAP_MKNOD
		CAP_LEASE CAP_AUDIT_WRITE CAP_AUDIT_CONTROL CAP_SETFCAP CAP_MAC_OVERRIDE CAP_MAC_ADMIN CAP_SYSLOG
		CAP_WAKE_ALARM CAP_BLOCK_SUSPEND CAP_AUDIT_READ CAP_PERFMON CAP_BPF CAP_CHECKPOINT_RESTORE`)
}

// DefaultCapabilities are the capabilities Docker gives a container.
func DefaultCapabilities() []string {
	return []string{
		"CAP_CHOWN", "CAP_DAC_OVERRIDE", "CAP_FSETID", "CAP_FOWNER", "CAP_MKNOD", "CAP_NET_RAW", "CAP_SETGID",
		"CAP_SETUID", "CAP_SETFCAP", "CAP_SETPCAP", "CAP_NET_BIND_SERVICE", "CAP_SYS_CHROOT", "CAP_KILL",
		"CAP_AUDIT_WRITE",
	}
}

// Capability returns the canonical name of a capability, given in any case and with or without
// CAP_. An unknown capability is an invalid argument.
func Capability(name string) (string, error) {
	full := strings.ToUpper(name)
	if full == AllCapabilities || full == "CAP_"+AllCapabilities {
		return AllCapabilities, nil
	}
	if !strings.HasPrefix(full, "CAP_") {
		full = "CAP_" + full
	}
	if !slices.Contains(Capabilities(), full) {
		return "", invalid("capability %s: not a Linux capability; use one such as NET_ADMIN, or ALL", text.Quote(name))
	}
	return full, nil
}

// validateCapabilities rejects unknown names. Otherwise nodes would reject every task of the service.
func validateCapabilities(names ...string) error {
	for _, name := range names {
		full, err := Capability(name)
		if err != nil {
			return err
		}
		if full != name {
			return invalid("capability %s: use the name %s", text.Quote(name), full)
		}
	}
	return nil
}

// validateUlimits rejects limits that the kernel does not have or would not set (man 2 setrlimit).
func validateUlimits(limits []*clusterpb.Ulimit) error {
	const names = "core cpu data fsize locks memlock msgqueue nice nofile nproc rss rtprio rttime sigpending stack"
	for _, l := range limits {
		if !slices.Contains(strings.Fields(names), l.GetName()) {
			return invalid("ulimit %s: use one of %s", text.Quote(l.GetName()), names)
		}
		if soft, hard := uint64(l.GetSoft()), uint64(l.GetHard()); soft > hard { // -1 is unlimited
			return invalid("ulimit %s: the soft limit %d must not be above the hard limit %d", l.GetName(), l.GetSoft(), l.GetHard())
		}
	}
	return nil
}
