package bridge

import (
	"errors"
	"testing"

	"github.com/muster/muster/internal/host/sysctl"
)

func TestHostBecomesARouterOnlyForTheFamiliesInUse(t *testing.T) {
	inLab(t, func(l *lab) {
		paths := []string{"net/ipv4/ip_forward", "net/ipv6/conf/all/forwarding", "net/ipv6/conf/up0/accept_ra"}
		l.must(errors.Join(sysctl.Write(paths[0], "0"), sysctl.Write(paths[1], "0"), sysctl.Write(paths[2], "1")))
		for _, step := range []struct {
			network *spec
			want    []string
		}{
			{&spec{Name: "inner", Ipv6: true, Internal: true}, []string{"0", "0", "1"}},
			{&spec{Name: "four"}, []string{"1", "0", "1"}},
			{&spec{Name: "dual", Ipv6: true}, []string{"1", "1", "2"}}, // a router ignores advertisements unless accept_ra is 2
		} {
			l.create(step.network)
			l.attach(container("web", nil, step.network.GetName()))
			for i, path := range paths {
				got, err := sysctl.Read(path)
				l.must(err)
				expectEqual(t, path+" after "+step.network.GetName(), got, step.want[i])
			}
		}
	})
}
