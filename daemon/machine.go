package daemon

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/muster/muster/daemon/address"
	"github.com/muster/muster/daemon/internal/kuberelay"
	"github.com/muster/muster/daemon/node"
	"github.com/muster/muster/ingress"
	"github.com/muster/muster/ingress/dns"
	"github.com/muster/muster/ingress/traffic"
	"github.com/muster/muster/ingress/wireguard"
	"github.com/muster/muster/internal/histogram"
	"github.com/muster/muster/internal/volume/restic"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/worker/describe"
	"github.com/muster/muster/worker/diskusage"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/containerd"
	"github.com/muster/muster/worker/images"
	"github.com/muster/muster/worker/logship"
	"github.com/muster/muster/worker/meter"
	"github.com/muster/muster/worker/tasklog"
	"github.com/muster/muster/worker/trouble"
	"github.com/muster/muster/worker/volumes"
)

// machine creates the host components that the node uses as a cluster member.
func (r *runtime) machine(applied, named func(index uint64)) (*node.Machine, error) {
	plane, connections := r.newPlane(applied), traffic.NewMeter(ingress.TaskLinkPrefix)
	names, logs := resolverFeed{r.names, r.cfg.netnsDir(), named}, newShipper(r.cfg, false, r.log)
	routes := newRouteProxy(r)
	x, err := r.newExecutor(network{plane}, logs)
	if err != nil {
		return nil, err
	}
	return &node.Machine{
		Plane: observedPlane{plane, r.standalone},
		Names: names,
		Proxy: routes, TrustProxies: routes.Trust, LocateProxy: routes.Locate, IndexProxy: routes.SetNodeIndex, Responses: routes.Responses,
		Executor: x,
		Inside:   containerd.Inside(x),
		Trace:    ingress.Trace{Plane: plane},
		Tunnels:  ingress.Trace{Plane: plane}.Tunnels,
		Traffic:  connections.Measure,
		Images:   r.images,
		Meter:    meter.New(r.cfg.CgroupParent),
		Volumes:  r.volumes,
		Logs:     logs,
		Disk:     r.disk(),
		Describe: r.describe,
		Troubles: trouble.New(r.log, r.memberChecks(plane, names, routes, x, logs)...),
		Run:      func(ctx context.Context) error { return r.runMember(ctx, logs, routes) },
		Release:  func(ctx context.Context) error { return errors.Join(routes.process.stop(ctx), r.release(ctx, x, logs)) },

		Fence:     ingress.Fence{Plane: plane},
		Paths:     ingress.MonitorOf(plane),
		Conflicts: func(ports []ingress.Port) ([]string, error) { return ingress.Conflicts(plane, ports) },
		MeshSyncs: func() histogram.Counts { return ingress.SyncTimes(plane) },
		DNSStats:  names.Stats,
		DiskUsage: r.diskWatch.Usage,
		Disks:     r.diskWatch.Disks,

		Repositories:  r.repositories(),
		ImageArchives: images.Archives{Store: r.images},

		UsedPorts: connections.UsedPorts, RouteTraffic: routes.Traffic, RouteTotals: routes.Totals, AccessLog: accessLog(r.cfg),

		ListenForPods: kuberelay.Listen,
		LostLogLines: func() uint64 {
			lines, _ := tasklog.Lost(r.cfg.RunDir)
			return lines
		},
	}, nil
}

func (r *runtime) repositories() restic.Engine {
	return restic.New(filepath.Join(volumes.Dir(r.cfg.StateDir), ".restic"), func() (string, error) { return helperBinary(r.cfg, "restic") })
}

// newExecutor creates the executor for the tasks on a data plane or, if tasks is nil, for standalone containers.
func (r *runtime) newExecutor(tasks executor.Network, logs *logship.Shipper) (*containerd.Executor, error) {
	first, err := initBinary(r.cfg)
	if err != nil {
		return nil, err
	}
	cfg := containerd.Config{
		Client:       r.client,
		StateDir:     r.cfg.StateDir,
		RunDir:       r.cfg.RunDir,
		CgroupParent: r.cfg.CgroupParent,
		NodeName:     r.cfg.Name,
		Network:      tasks,
		Standalone:   tasks == nil,
		NameServer:   dns.Address,
		Images:       r.images,
		Files:        r.files,
		Volumes:      r.volumes,
		Gate:         &r.gate,
		Canary:       r.canary,
		Logs:         logs,
		Devices:      r.cfg.catalog(),
		Crun:         r.crun,
		Init:         first,
		Log:          r.log.With("part", "executor"),

		AppArmorProfile: r.appArmor, MemoryReserve: r.hostWatch.MemoryReserve,
	}
	if r.managed != nil {
		cfg.ShimSocket = r.managed.ShimSocket
	}
	return containerd.New(cfg)
}

// newPlane creates the node's data plane, which calls the applied callback after each reconciliation.
func (r *runtime) newPlane(applied func(index uint64)) *ingress.Plane {
	return ingress.New(ingress.Config{
		TaskDir: r.cfg.netnsDir(), Applied: applied, Wake: r.wake, Log: r.log.With("part", "ingress"),
		Encryption: wireguard.Config{Key: r.key, Name: wireguardName(r.cfg), Serve: r.encryption.serve},
	})
}

func (r *runtime) describe(ctx context.Context, given describe.Given) (*clusterpb.NodeDescription, error) {
	given.ContainerdVersion = r.version(ctx)
	given.Devices, given.Generic = r.cfg.catalog().Describe(given.Generic)
	underlay, _ := netip.ParseAddr(given.DataAddr) // an invalid address matches no device
	addrs, networks, err := ingress.NodeAddrs(underlay)
	if err != nil {
		return nil, err
	}
	public := r.key.PublicKey()
	given.WireguardKey = public[:]
	for _, a := range addrs {
		given.Addresses = append(given.Addresses, a.String())
	}
	for _, n := range networks {
		given.Networks = append(given.Networks, n.String())
	}
	host, err := ingress.HostSurroundings()
	if err != nil {
		return nil, err
	}
	for _, p := range host.Routes() {
		given.Routes = append(given.Routes, p.String())
	}
	// An error is ignored here, because it is reported as a node condition.
	if plain, encrypted, err := ingress.TaskMTU(underlay); err == nil {
		given.MTU, given.EncryptedMTU = uint32(max(0, plain)), uint32(max(0, encrypted))
	}
	d, err := describe.Node(given)
	if err != nil {
		return nil, err
	}
	d.ReservedMemoryBytes = max(0, r.cfg.MemoryReserve) // not the default, so that an upgrade leaves no task pending
	d.ComparesVolumes = volumes.Local{Store: r.volumes}.ComparesVolumes()
	d.SpareImageBytes = r.diskWatch.Spare()
	d.BootId = r.boot.ID
	if err := r.boot.Restore(); err != nil { // the next description retries
		r.log.DebugContext(ctx, "the timeline may show the daemon's next start as a reboot", "err", err)
	}
	return d, nil
}

// release frees the resources that only containers need, after the node has left its cluster. containerd keeps running
// because it also stores the images.
func (r *runtime) release(ctx context.Context, x *containerd.Executor, logs *logship.Shipper) error {
	volumes.Local{Store: r.volumes}.Leave()
	r.standalone.LeaveCluster(ctx)
	r.releaseNames()
	logs.Drain(ctx)
	return errors.Join(x.RemoveCgroups(), r.children.stopIdle(ctx), r.encryption.stop(ctx))
}

func (r *runtime) disk() diskusage.Server {
	return diskusage.Server{
		Images: r.images, Volumes: r.volumes, BuildCache: r.builder, Standalone: r.standalone, StateDir: r.cfg.StateDir, Host: os.DirFS("/"),
	}
}

// volumeStore creates the volume directory before any volume exists, because some global services bind-mount the
// directory on every node. Portainer's agent is an example.
func (r *runtime) volumeStore() (*volumes.Store, error) {
	dir := volumes.Dir(r.cfg.StateDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create volume directory: %w", err)
	}
	store := volumes.New(dir)
	store.Fetch, store.Publish = r.fetch, r.events.Publish
	store.DiskReserve = r.cfg.DiskReserve
	_, err := os.Stat(filepath.Join(r.cfg.StateDir, address.SettingsFile)) // exists only on a cluster member
	volumes.Local{Store: store}.Resume(!errors.Is(err, os.ErrNotExist))
	return store, nil
}
