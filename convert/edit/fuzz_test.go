package edit

import (
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// FuzzCompanion: no input causes a panic.
func FuzzCompanion(f *testing.F) {
	f.Add("name=log,image=busybox,env=A=b")
	f.Fuzz(func(_ *testing.T, s string) {
		_, _ = parseAuxContainer(s, clusterpb.ContainerSpec_ROLE_SIDECAR, func(string) (string, bool) { return "", false })
	})
}
