package finding

import (
	"time"

	whypb "github.com/muster/muster/proto/why/v1"
)

// networkKinds are the faults of a node's network.
var networkKinds = []Kind{ //nolint:gochecknoglobals // a constant table
	{Cause: whypb.Cause_CAUSE_FORWARD_DROP, Title: "FORWARD drop", Severity: SeverityError, Breaks: ForwardedTraffic, Explains: pathFaults, Remedies: []string{
		"Allow forwarding from and to the devices mu0, mu1, mt*, muster0 and mb-* in the firewall of {node}.",
		printCommands,
	}},
	{Cause: whypb.Cause_CAUSE_ENCRYPTION_FAILED, Title: "encryption failed", Severity: SeverityError, Breaks: OverlayTraffic, Explains: pathFaults, Remedies: []string{
		"On {node}, free port 7947/udp, and provide WireGuard (modprobe wireguard) or /dev/net/tun. The daemon retries automatically.",
	}},
	{Cause: whypb.Cause_CAUSE_ROUTE_DIVERTED, Title: "route diverted", Severity: SeverityError, Breaks: TaskTraffic, Explains: pathFaults, Remedies: []string{
		"On {node}, delete the conflicting route, or give the routing rules of the VPN a priority number above 4793 (ip rule).",
		runDoctor,
	}},
	{Cause: whypb.Cause_CAUSE_ADDRESS_FAMILY, Title: "address families differ", Severity: SeverityError, Breaks: OverlayTraffic, CutsOff: true, Explains: []whypb.Cause{whypb.Cause_CAUSE_GOSSIP_BLOCKED, whypb.Cause_CAUSE_PROXY_CANNOT_CONNECT}, Remedies: []string{
		"Join the node again with --advertise-addr and --data-path-addr in the address family of the managers.",
	}},
	{Cause: whypb.Cause_CAUSE_BEHIND_NAT, Title: "behind NAT", Severity: SeverityError, Breaks: OverlayTraffic, CutsOff: true, Explains: []whypb.Cause{whypb.Cause_CAUSE_GOSSIP_BLOCKED, whypb.Cause_CAUSE_PROXY_CANNOT_CONNECT}, Remedies: []string{
		"With 1:1 NAT, as in most clouds, join the translated node again with --advertise-addr and --data-path-addr set to its public address.",
		"A node without inbound ports needs a cluster that was created with muster swarm init --encrypt-data-path.",
	}},
	{Cause: whypb.Cause_CAUSE_TUNNEL_CLOSED, Title: "tunnel port closed", Severity: SeverityError, Breaks: OverlayTraffic, CutsOff: true, Explains: []whypb.Cause{whypb.Cause_CAUSE_PROXY_CANNOT_CONNECT}, Remedies: []string{
		"Open the port between the nodes, in both directions and for packets of any state, in security groups too.",
	}},
	{Cause: whypb.Cause_CAUSE_PEER_UNREACHABLE, Title: "no path between nodes", Severity: SeverityError, Breaks: OverlayTraffic, CutsOff: true, Explains: []whypb.Cause{whypb.Cause_CAUSE_GOSSIP_BLOCKED, whypb.Cause_CAUSE_PROXY_CANNOT_CONNECT}, Remedies: []string{
		"Nodes do not relay traffic. Repair the route or firewall between the two, or give one of them a public address.",
	}},
	{Cause: whypb.Cause_CAUSE_PACKET_LOSS, Title: "packet loss", Severity: SeverityError, Explains: []whypb.Cause{whypb.Cause_CAUSE_MTU_TOO_LARGE, whypb.Cause_CAUSE_GOSSIP_BLOCKED}, Remedies: []string{
		"On {node}, look for drops (ip -s link, tc -s qdisc, nft list ruleset), and test the path with mtr.",
	}},
	{Cause: whypb.Cause_CAUSE_MTU_TOO_LARGE, Title: "MTU too large", Severity: SeverityWarning, Remedies: []string{
		"Lower the MTU of the nodes' network devices to the path MTU (ip link set DEVICE mtu SIZE), or repair the path.",
	}},
	{Cause: whypb.Cause_CAUSE_PORT_TAKEN, Title: "port taken", Severity: SeverityError, WarningIf: StillWorks | Unproven, Breaks: PortTraffic, Remedies: []string{
		"Publish another port, or stop the task or process that uses this one: see muster node ps {node}, and ss -ltunp there.",
		"A port in host mode allows one task per node; mode ingress has no such limit.",
	}},
	{Cause: whypb.Cause_CAUSE_NOT_LISTENING, Title: "not listening", Severity: SeverityError, WarningIf: StillWorks | Unproven, Breaks: PortTraffic, Remedies: []string{
		"Make the process listen on 0.0.0.0 rather than localhost, or publish the port that it does listen on.",
		"For IPv6 clients, it must also listen on [::].",
	}},
	{Cause: whypb.Cause_CAUSE_MESH_DRIFT, Title: "mesh drift", Severity: SeverityError, Delay: 10 * time.Second, Breaks: OverlayTraffic, Remedies: []string{
		"Look for software on {node} that keeps changing routes or nftables.",
		runDoctor,
	}},
	{Cause: whypb.Cause_CAUSE_CONNECTIONS_FAILING, Title: "connections failing", Severity: SeverityError, WarningIf: Unproven, Breaks: PortTraffic, Explains: []whypb.Cause{whypb.Cause_CAUSE_NETWORK_FAULT, whypb.Cause_CAUSE_PORT_UNREACHABLE}, Remedies: []string{
		"On {node}, check the firewall and the task's process. To replace the task: muster service update --force {service}",
		runDoctor,
	}},
	{Cause: whypb.Cause_CAUSE_NETWORK_FAULT, Title: "network fault", Severity: SeverityError, WarningIf: Unproven, Breaks: PortTraffic, Remedies: []string{
		runDoctor,
		"Follow one connection: muster network trace {service} NAME:PORT",
	}},
	{Cause: whypb.Cause_CAUSE_ROUTE_PORT_CLOSED, Title: "route port closed", Severity: SeverityWarning, Breaks: RouteTraffic, Remedies: []string{
		"Open the ports in the firewall of {node}.",
		printCommands,
		"If visitors do not connect to this node: muster findings silence route-port-closed {node} --reason intended",
	}},
	{Cause: whypb.Cause_CAUSE_PORT_UNREACHABLE, Title: "port unreachable", Severity: SeverityWarning, ErrorIf: Harm, Incidental: true, IsAboutPeer: true, Remedies: []string{
		"Test the port from a client. If that fails too, check the firewall and the security group of the node that does not accept connections.",
		"If the port is closed to other nodes on purpose: muster findings silence port-unreachable {peer} --reason intended",
	}},
	{Cause: whypb.Cause_CAUSE_PROXY_CANNOT_CONNECT, Title: "proxy cannot connect", Severity: SeverityError, Breaks: RouteTraffic, Remedies: []string{
		"On {node}, look for a process that uses up the local ports (ss -tanp), and for firewall rules on outgoing connections (nft list ruleset).",
	}},
	{Cause: whypb.Cause_CAUSE_DEFAULT_ROUTE_LOST, Title: "default route lost", Severity: SeverityError, WarningIf: StillWorks, Explains: []whypb.Cause{whypb.Cause_CAUSE_LOOKUP_FAILED}, Remedies: []string{
		"On {node}, restore the route (ip route add default via GATEWAY), or renew the DHCP lease.",
		"If the change is intended: muster findings silence default-route-lost {node} --reason intended",
	}},
	{Cause: whypb.Cause_CAUSE_LOOKUP_FAILED, Title: "lookup failed", Severity: SeverityWarning, ErrorIf: Harm, Remedies: []string{
		"On {node}, check the name servers in /etc/resolv.conf, and read resolver.log in the state directory.",
	}},
	{Cause: whypb.Cause_CAUSE_RESOLV_CONF_CHANGED, Title: "resolv.conf changed", Severity: SeverityWarning, Incidental: true, Remedies: []string{
		"Restore the file in the container, or replace the container. To use other name servers for external names, set them with --dns.",
		"If the change is intended: muster findings silence resolv-conf-changed {workload} --reason intended",
	}},
}
