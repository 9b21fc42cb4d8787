package containers

import (
	"fmt"
	"strings"
	"testing"

	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

func TestStandalonePortsListTheServedFamilies(t *testing.T) {
	for gateways, want := range map[string]string{
		"172.17.0.1":         "tcp 0.0.0.0, tcp ::, udp 0.0.0.0, tcp 127.0.0.1",
		"172.17.0.1 fd00::1": "tcp 0.0.0.0, tcp ::, udp 0.0.0.0, udp ::, tcp 127.0.0.1",
	} {
		var got []string
		for _, p := range (standaloneKind{record: &standalonepb.Container{Network: &standalonepb.Sandbox{
			Endpoints: []*standalonepb.Endpoint{{Gateways: strings.Fields(gateways)}},
			Ports:     []*standalonepb.PortBinding{{Protocol: "tcp"}, {Protocol: "udp"}, {Protocol: "tcp", HostIp: "127.0.0.1"}},
		}}}).publishedPorts() {
			got = append(got, fmt.Sprint(p.Type, " ", p.IP))
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("with the gateways %s: got %q, want %s", gateways, got, want)
		}
	}
}
