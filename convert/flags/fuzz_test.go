package flags

import (
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// try checks that the flag kind either accepts s or rejects s with a reason.
func try[T any](t *testing.T, kind Kind[T], s string) {
	t.Helper()
	if _, err := kind.Parse(s); err != nil && err.Error() == "" {
		t.Errorf("%s %q was rejected without a reason", kind.Name, s)
	}
}

// FuzzKinds: no value of a flag causes a panic. Kinds that open files are left out.
func FuzzKinds(f *testing.F) {
	f.Add(`type=volume,src=a,dst=/b,"volume-opt=o=x,y",ro`)
	f.Add("/dev/a:/dev/b:rw")
	f.Add("nofile=1:2")
	f.Add("name=n,alias=a")
	f.Add("count=2,driver=x")
	f.Add("source=a,mode=0400,uid=1")
	f.Add("sh -c 'a b'")
	f.Add("h:[::1]")
	f.Add("10.0.0.0/8:80/tcp")
	f.Add("service!=db")
	f.Fuzz(func(t *testing.T, s string) {
		try(t, Device, s)
		try(t, IPC, s)
		try(t, Swap, s)
		try(t, Image, s)
		try(t, Capability, s)
		try(t, Signal, s)
		try(t, Ulimit, s)
		try(t, ExtraHost, s)
		try(t, HTTPCheck, s)
		try(t, Dependency, s)
		try(t, GPUs, s)
		try(t, Mount, s)
		try(t, MountTarget, s)
		try(t, Attachment, s)
		try(t, Caller, s)
		try(t, Spread, s)
		try(t, Affinity, s)
		try(t, Target, s)
		try(t, Ratio, s)
		try(t, Duration, s)
		try(t, Words, s)
		try(t, ShellLine, s)
		try(t, IP, s)
		try(t, Subnet, s)
		try(t, Pair, s)
		try(t, Label, s)
		try(t, File(clusterpb.FileKind_FILE_KIND_SECRET), s)
	})
}
