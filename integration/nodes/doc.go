// Package nodes runs real nodes on one host. A [Rack] consists of a switch, nodes and clients, each
// in its own network namespace. A bridge in the switch's namespace connects them. A [Node] can be
// started, stopped, crashed, powered off and partitioned, and reports the kernel state that it left
// behind.
//
//	mn7-sw: br0 ─┬─ n1  ═ eth0: mn7-n1  10.77.7.1   fd77:0:0:7::1
//	             ├─ n2  ═ eth0: mn7-n2  10.77.7.2   fd77:0:0:7::2
//	             └─ c1  ═ eth0: mn7-c1  10.77.7.101 fd77:0:0:7::65
//
// No part of a rack is in the host's network namespace. The number in its names and addresses is reserved while the
// rack exists, so the racks of different processes do not collide. If a process dies, its rack is cleaned up by the
// next process that claims the same number.
//
// Processes enter a namespace with nsenter --net, never with `ip netns exec`, which remounts /sys
// and so hides the cgroups from containerd.
//
// The package needs root, iproute2, nftables and util-linux; [New] skips the test if they are
// missing.
package nodes
