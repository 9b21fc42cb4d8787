package spec

import (
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

func TestValidatePredefinedNetworks(t *testing.T) {
	publish := func(s *clusterpb.ServiceSpec) {
		s.Ports = []*clusterpb.Port{{Target: 80, Published: 8080, Protocol: clusterpb.Port_PROTOCOL_TCP, Mode: clusterpb.Port_MODE_INGRESS}}
	}
	http := func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).Health = &clusterpb.HealthCheck{Http: "80/"} }
	sysctl := func(s *clusterpb.ServiceSpec) { s.Task.Sysctls = map[string]string{"net.core.somaxconn": "9"} }
	alias := func(s *clusterpb.ServiceSpec) { s.Task.Networks[0].Aliases = []string{"db"} }
	allow := func(s *clusterpb.ServiceSpec) { s.AllowFrom = []*clusterpb.Caller{{From: "app"}} }
	withOther := func(s *clusterpb.ServiceSpec) {
		s.Task.Networks = append(s.Task.Networks, &clusterpb.AttachmentSpec{Network: "back"})
	}
	tests := []struct {
		network string
		edit    func(*clusterpb.ServiceSpec)
		want    string
	}{
		{"host", func(*clusterpb.ServiceSpec) {}, ""},
		{"none", func(*clusterpb.ServiceSpec) {}, ""},
		{"host", http, ""},
		{"none", sysctl, ""},
		{"host", withOther, "network host cannot be combined with other networks"},
		{"none", alias, "network none: a service cannot have an alias or an address on this network"},
		{"host", allow, "callers cannot be allowed for a service with network host"},
		{"host", publish, `ports cannot be published with network "host"`},
		{"none", publish, `ports cannot be published with network "none"`},
		{"none", http, `with network "none", use a command`},
		{"host", sysctl, `sysctl net.core.somaxconn: cannot be set with network "host": it would change the node's setting`},
	}
	for _, tt := range tests {
		s := valid()
		s.Ports, s.Task.Sysctls = nil, nil
		pod.Main(s.Task).Health = nil
		s.Task.Networks = []*clusterpb.AttachmentSpec{{Network: tt.network}}
		tt.edit(s)
		checkInvalid(t, ValidateService(s), tt.want)
	}
}
