package address

import (
	"fmt"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/proto/port"
)

// Exposure returns a notice if the node also listens on external devices that its data path does not use. The notice is
// not a finding, because the node cannot detect a provider's firewall.
func (s Settings) Exposure(gossipPort uint16) []string {
	devices, err := ingress.ExternalDevices(s.DataPath)
	if err != nil {
		return []string{"cannot list the external devices: " + err.Error()}
	}
	if devices == "" {
		return nil
	}
	ports := fmt.Sprintf("%d/udp (with encrypted networks), 80/tcp and 443/tcp (with routes), and published ports", port.Wireguard)
	if s.ListenHost() == "" {
		ports = fmt.Sprintf("%d/tcp, %d/tcp and udp, %s", s.Listen.Port(), gossipPort, ports)
	}
	return []string{fmt.Sprintf("the data path uses %s, but these ports are also open on %s unless a firewall blocks them: %s", s.DataPath, devices, ports)}
}
