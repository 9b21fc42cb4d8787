package confinement

import (
	"reflect"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/opencontainers/runtime-spec/specs-go"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestExpandRanges(t *testing.T) {
	rule := func(op specs.LinuxSeccompOperator, value uint64, more ...specs.LinuxSeccompArg) specs.LinuxSyscall {
		args := append([]specs.LinuxSeccompArg{{Index: 1, Op: op, Value: value}}, more...)
		return specs.LinuxSyscall{Names: []string{"socket"}, Action: specs.ActAllow, Args: args}
	}
	kept := []specs.LinuxSyscall{
		{Names: []string{"read"}}, rule(specs.OpGreaterThan, 2), rule(specs.OpLessThan, 1000), rule(specs.OpLessThan, 2, specs.LinuxSeccompArg{}),
	}
	got := expandRanges(append([]specs.LinuxSyscall{rule(specs.OpLessThan, 2)}, kept...))
	want := append([]specs.LinuxSyscall{rule(specs.OpEqualTo, 0), rule(specs.OpEqualTo, 1)}, kept...)
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestDefaultFilterHasNoShortRange(t *testing.T) {
	filter, err := defaultFilter(&specs.Spec{Process: &specs.Process{Capabilities: new(specs.LinuxCapabilities)}})
	if err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(filter.Syscalls, expandRanges(filter.Syscalls)) {
		t.Error("the default filter has a range that is not expanded")
	}
}

func TestOwnProfileKeepsOnlyTheErrnosThatRuncAccepts(t *testing.T) {
	const own = `{"defaultAction": "SCMP_ACT_LOG", "defaultErrnoRet": 1, "syscalls": [
		{"names": ["read"], "action": "SCMP_ACT_ALLOW", "errnoRet": 1}, {"names": ["clone3"], "action": "SCMP_ACT_ERRNO", "errnoRet": 38}]}`
	s := &specs.Spec{Process: &specs.Process{Capabilities: &specs.LinuxCapabilities{}}}
	got, err := seccompProfile(s, &clusterpb.ContainerSpec{Seccomp: own}, Machine{Seccomp: true})
	want := &specs.LinuxSeccomp{DefaultAction: specs.ActLog, Syscalls: []specs.LinuxSyscall{
		{Names: []string{"read"}, Action: specs.ActAllow}, {Names: []string{"clone3"}, Action: specs.ActErrno, ErrnoRet: new(uint(38))},
	}}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("error %v, and the profile differs (-want +got):\n%s", err, diff)
	}
}
