package port

import clusterpb "github.com/muster/muster/proto/cluster/v1"

// ModeName returns "ingress" or "host"; an unspecified mode is ingress.
func ModeName(m clusterpb.Port_Mode) string {
	if m == clusterpb.Port_MODE_HOST {
		return "host"
	}
	return "ingress"
}

// ParseMode is the opposite of ModeName. It reports false for any other name.
func ParseMode(name string) (clusterpb.Port_Mode, bool) {
	switch name {
	case "ingress":
		return clusterpb.Port_MODE_INGRESS, true
	case "host":
		return clusterpb.Port_MODE_HOST, true
	}
	return clusterpb.Port_MODE_UNSPECIFIED, false
}

// HasHostMode reports whether only the nodes that run a task serve the port.
func HasHostMode(p *clusterpb.Port) bool { return p.GetMode() == clusterpb.Port_MODE_HOST }

// IsMeshed reports whether every node serves the port. It is false until a port number is allocated. It is
// always false in host mode, where only the task's node serves the port.
func IsMeshed(p *clusterpb.Port) bool { return !HasHostMode(p) && p.GetPublished() != 0 }

// IsFixedOnHost reports whether the port is bound on the node itself with a user-chosen number. Two
// tasks with such a port cannot run on one node at the same time.
func IsFixedOnHost(p *clusterpb.Port) bool { return HasHostMode(p) && p.GetPublished() != 0 }
