package confinement

import (
	"fmt"
	"slices"

	"github.com/moby/profiles/seccomp"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/muster/muster/internal/errtext"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

// seccompProfile returns the service's seccomp profile, or Docker's default, for the capabilities in s. A
// nil profile disables filtering.
func seccompProfile(s *specs.Spec, c *clusterpb.ContainerSpec, m Machine) (*specs.LinuxSeccomp, error) {
	switch own := c.GetSeccomp(); {
	case own == spec.Unconfined:
		return nil, nil //nolint:nilnil // nil disables filtering
	case own == "" && (c.GetPrivileged() || !m.Seccomp):
		return nil, nil //nolint:nilnil // nil disables filtering
	case own == "":
		return defaultFilter(s)
	case !m.Seccomp:
		return nil, errtext.Invalidf("the container has a seccomp profile, but this node's kernel does not support seccomp")
	default:
		profile, err := seccomp.LoadProfile(own, s)
		if err != nil {
			return nil, errtext.Invalidf("seccomp profile of the container: %v", err)
		}
		dropUnusedErrnos(profile)
		return profile, nil
	}
}

// dropUnusedErrnos removes the error numbers of the actions that return none, because runc rejects them. A copy of Docker's
// profile keeps its defaultErrnoRet when a user changes the default action. The profile may be nil.
func dropUnusedErrnos(profile *specs.LinuxSeccomp) {
	if profile == nil {
		return
	}
	returnsErrno := func(a specs.LinuxSeccompAction) bool { return a == specs.ActErrno || a == specs.ActTrace }
	if !returnsErrno(profile.DefaultAction) {
		profile.DefaultErrnoRet = nil
	}
	for i, rule := range profile.Syscalls {
		if !returnsErrno(rule.Action) {
			profile.Syscalls[i].ErrnoRet = nil
		}
	}
}

// defaultFilter returns moby's default profile for the capabilities in s, without the x32 ABI of x86-64. runc compiles
// the profile on every container start, and x32 would account for a third of the start's CPU time. A process that makes
// an x32 call is killed, but distribution kernels do not support x32 anyway.
func defaultFilter(s *specs.Spec) (*specs.LinuxSeccomp, error) {
	profile, err := seccomp.GetDefaultProfile(s)
	if err != nil {
		return nil, fmt.Errorf("build seccomp profile: %w", err)
	}
	profile.Architectures = slices.DeleteFunc(profile.Architectures, func(a specs.Arch) bool { return a == specs.ArchX32 })
	profile.Syscalls = expandRanges(profile.Syscalls)
	return profile, nil
}

// maxExpansion is the largest range that expandRanges expands.
const maxExpansion = 8

// expandRanges replaces a condition such as "family < 3" with one rule for each value. libseccomp compiles a call's
// rules much faster if they all test for equality, and socket(2) has dozens of rules.
func expandRanges(rules []specs.LinuxSyscall) (expanded []specs.LinuxSyscall) {
	for _, rule := range rules {
		if len(rule.Args) != 1 || rule.Args[0].Op != specs.OpLessThan || rule.Args[0].Value > maxExpansion {
			expanded = append(expanded, rule)
			continue
		}
		limit := rule.Args[0]
		for value := range limit.Value {
			rule.Args = []specs.LinuxSeccompArg{{Index: limit.Index, Op: specs.OpEqualTo, Value: value}}
			expanded = append(expanded, rule)
		}
	}
	return expanded
}
