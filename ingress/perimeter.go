package ingress

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/muster/muster/ingress/internal/hostnet"
	"github.com/muster/muster/ingress/internal/kernel"
	"github.com/muster/muster/ingress/ruleset"
)

// HostPerimeter reads the perimeter of the calling thread's network namespace.
func HostPerimeter() (ruleset.Perimeter, error) {
	devices, err := hostDevices()
	return devices.Perimeter(), err
}

func hostDevices() (devices hostnet.Devices, err error) {
	err = kernel.In("", func(k *kernel.Handle) (err error) {
		devices, err = hostnet.ListDevices(k)
		return err
	})
	return devices, err
}

// ExternalDevices describes the devices that have a public address or a default route, and are outside the network of
// a private data-path address. The result has the form "eth0 (203.0.113.5)", and is empty if there are none.
func ExternalDevices(underlay netip.Addr) (string, error) {
	devices, err := hostDevices()
	if len(devices.Perimeter()[underlay]) == 0 {
		return "", err
	}
	var list []string
	for _, d := range devices.Outside(underlay) {
		if len(d.Addrs) > 0 {
			list = append(list, fmt.Sprintf("%s (%s)", d.Name, d.Addrs[0].Addr()))
		}
	}
	return strings.Join(list, ", "), err
}

func (p *Plane) updatePerimeter(k *kernel.Handle) error {
	devices, err := hostnet.ListDevices(k)
	if err != nil {
		return err
	}
	if old, now := p.perimeter.Load(), devices.Perimeter(); old == nil || !maps.EqualFunc(*old, now, slices.Equal) {
		p.perimeter.Store(&now)
	}
	return nil
}
