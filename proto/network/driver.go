package network

import clusterpb "github.com/muster/muster/proto/cluster/v1"

// Docker's names for the drivers of user-defined networks.
const (
	DriverOverlay = "overlay"
	DriverBridge  = "bridge"
)

// Driver returns Docker's name for the driver of a network.
func Driver(n *clusterpb.Network) string {
	switch {
	case n.GetId() == None:
		return "null"
	case n.GetId() == Host:
		return Host
	case n.GetSpec().GetLocal():
		return DriverBridge
	}
	return DriverOverlay
}
