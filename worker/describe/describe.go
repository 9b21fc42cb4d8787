// Package describe builds the node description that a node sends to managers when it connects.
package describe

import (
	"fmt"
	"os"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Given holds the values that the node cannot discover itself.
type Given struct {
	// Hostname overrides the system hostname when it is not empty.
	Hostname string
	// Version of muster, and of the containerd it uses.
	Version, ContainerdVersion string
	// Labels given to the daemon.
	Labels map[string]string
	// Generic are the generic resources that the daemon is configured to offer.
	Generic []*clusterpb.GenericResource
	// Devices has the same format as NodeDescription.Devices.
	Devices []string
	// ControlAddr and GossipAddr are HOST:PORT, DataAddr an IP address.
	ControlAddr, DataAddr, GossipAddr string
	// Addresses are additional IP addresses of the node.
	Addresses []string
	// Networks are the prefixes in which the host has addresses.
	Networks []string
	// Routes has the same format as NodeDescription.Routes.
	Routes []string
	// MTU is the largest packet size in bytes between this node's tasks and other nodes' tasks.
	// EncryptedMTU is the same for encrypted networks.
	MTU, EncryptedMTU uint32
	// WireguardKey is the public key with which peers encrypt traffic to this node.
	WireguardKey []byte
}

// Node describes this host.
func Node(g Given) (*clusterpb.NodeDescription, error) {
	hostname := g.Hostname
	if hostname == "" {
		h, err := os.Hostname()
		if err != nil {
			return nil, fmt.Errorf("read hostname: %w", err)
		}
		hostname = h
	}
	memory, err := memory()
	if err != nil {
		return nil, err
	}
	kernel, err := kernel()
	if err != nil {
		return nil, err
	}
	return &clusterpb.NodeDescription{
		Hostname: hostname,
		Platform: &clusterpb.Platform{Os: runtime.GOOS, Architecture: runtime.GOARCH},
		Resources: &clusterpb.Resources{
			// NumCPU counts the CPUs available to this process, so a daemon confined to some cores offers
			// only those cores.
			NanoCpus: int64(runtime.NumCPU()) * 1e9, MemoryBytes: memory, Generic: g.Generic,
		},
		Version: g.Version, ContainerdVersion: g.ContainerdVersion, Labels: g.Labels,
		ControlAddr: g.ControlAddr, DataAddr: g.DataAddr, GossipAddr: g.GossipAddr,
		Kernel: kernel, Addresses: g.Addresses, Networks: g.Networks, Routes: g.Routes, Mtu: g.MTU, EncryptedMtu: g.EncryptedMTU,
		WireguardKey: g.WireguardKey, Devices: g.Devices, RoutesBlocks: true, ReflectsProbes: true, HandlesStalePeers: true,
	}, nil
}

// memory returns the host's memory in bytes.
func memory() (int64, error) {
	var info unix.Sysinfo_t
	if err := unix.Sysinfo(&info); err != nil {
		return 0, fmt.Errorf("read memory size: %w", err)
	}
	return int64(info.Totalram) * int64(info.Unit), nil
}

// kernel returns the release of the running kernel, such as 6.1.0-13-amd64.
func kernel() (string, error) {
	var name unix.Utsname
	if err := unix.Uname(&name); err != nil {
		return "", fmt.Errorf("read kernel release: %w", err)
	}
	release, _, _ := strings.Cut(string(name.Release[:]), "\x00")
	return release, nil
}
