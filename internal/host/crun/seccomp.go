package crun

import (
	"maps"
	"slices"
	"strings"

	"github.com/moby/profiles/seccomp"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
)

// neverAllowed lists the system calls of x86 and Arm that are older than moby's default profile, and that it does not
// mention. It omits the calls that Linux does not implement.
const neverAllowed = `add_key io_uring_enter io_uring_register io_uring_setup kexec_file_load kexec_load keyctl
	migrate_pages move_pages nice oldfstat oldlstat oldolduname oldstat olduname pciconfig_iobase pciconfig_read
	pciconfig_write pivot_root readdir request_key sgetmask sigaction signal sigpending sigsuspend ssetmask swapoff swapon
	sysfs uselib userfaultfd ustat vm86 vm86old`

// denyExplicitly rewrites the default profile so that a system call that is newer than the profile fails with ENOSYS,
// which makes C libraries fall back to an older call. runc adds that rule by itself. For crun, ENOSYS must be the
// default, and each denied call needs a rule to keep its EPERM. The set of allowed calls does not change.
func denyExplicitly(profile *specs.LinuxSeccomp) {
	denied := knownCalls()
	var denials []specs.LinuxSyscall
	for _, rule := range profile.Syscalls {
		for _, name := range rule.Names {
			delete(denied, name)
		}
		denials = append(denials, deniedFlags(rule)...)
	}
	// The order must be stable, because it is part of the key of crun's filter cache.
	denials = append(denials, deny(slices.Sorted(maps.Keys(denied))))
	profile.Syscalls = append(profile.Syscalls, denials...)
	profile.DefaultErrnoRet = new(uint(unix.ENOSYS))
}

// knownCalls returns the system calls that the default profile allows or denies on purpose.
func knownCalls() map[string]bool {
	known := make(map[string]bool)
	for name := range strings.FieldsSeq(neverAllowed) {
		known[name] = true
	}
	for _, rule := range seccomp.DefaultProfile().Syscalls {
		for _, name := range rule.Names {
			known[name] = true
		}
	}
	return known
}

// deniedFlags inverts a rule that allows a call only without certain flags, such as the namespace flags of clone(2). It
// returns nil for any other rule.
func deniedFlags(rule specs.LinuxSyscall) (denials []specs.LinuxSyscall) {
	if len(rule.Args) != 1 || rule.Args[0].Op != specs.OpMaskedEqual || rule.Args[0].ValueTwo != 0 {
		return nil
	}
	arg := rule.Args[0]
	for flag := uint64(1); flag != 0; flag <<= 1 {
		if arg.Value&flag != 0 {
			isSet := specs.LinuxSeccompArg{Index: arg.Index, Op: specs.OpMaskedEqual, Value: flag, ValueTwo: flag}
			denials = append(denials, deny(rule.Names, isSet))
		}
	}
	return denials
}

func deny(names []string, args ...specs.LinuxSeccompArg) specs.LinuxSyscall {
	return specs.LinuxSyscall{Names: names, Action: specs.ActErrno, ErrnoRet: new(uint(unix.EPERM)), Args: args}
}
