package wireguard

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"runtime/debug"

	"github.com/vishvananda/netlink"
	"golang.zx2c4.com/wireguard/conn"
	"golang.zx2c4.com/wireguard/device"
	"golang.zx2c4.com/wireguard/ipc"
	"golang.zx2c4.com/wireguard/tun"
)

// SocketOf returns the path of the configuration socket of a process that runs [Serve] with the given name. The library
// supports no other directory.
func SocketOf(name string) string { return "/var/run/wireguard/" + name + ".sock" }

// memoryLimit is the Go runtime's soft memory limit for the process, in bytes. Without it the
// process retains 260 MB of buffers.
const memoryLimit = 64 << 20

// Serve runs userspace WireGuard, for kernels without WireGuard. It creates the device and forwards its packets until
// ctx is done; the device is then removed. The device is always named [Device]. The name argument selects the socket
// (see [SocketOf]) through which a [Link] configures the device, and must be unique among the nodes on a host. port is
// the UDP port to listen on.
func Serve(ctx context.Context, name string, port uint16, log *slog.Logger) error {
	debug.SetMemoryLimit(memoryLimit)
	socket, err := ipc.UAPIOpen(name)
	if err != nil {
		return fmt.Errorf("open %s: %w", SocketOf(name), err)
	}
	packets, err := tun.CreateTUN(Device, device.DefaultMTU)
	if err == nil {
		packets, err = newBatchedTUN(packets)
	}
	if err != nil {
		return fmt.Errorf("create device %s: %w", Device, err)
	}
	dev := device.NewDevice(packets, fragmentingBind{conn.NewDefaultBind()}, &device.Logger{
		Verbosef: keepOneHandshakeWorker,
		Errorf: func(format string, args ...any) {
			log.WarnContext(ctx, "device error", "err", fmt.Sprintf(format, args...))
		},
	})
	defer dev.Close()
	// Bring the link up, because the library stops its device whenever the kernel reports the link as down.
	link, err := netlink.LinkByName(Device)
	if err == nil {
		err = netlink.LinkSetUp(link)
	}
	if err != nil {
		return fmt.Errorf("set %s up: %w", Device, err)
	}
	if err := errors.Join(dev.IpcSet(fmt.Sprintf("listen_port=%d\n", port)), dev.Up()); err != nil {
		return fmt.Errorf("listen on UDP port %d: %w", port, err)
	}
	listener, err := ipc.UAPIListen(name, socket)
	if err != nil {
		return fmt.Errorf("listen at %s: %w", SocketOf(name), err)
	}
	defer listener.Close()
	log.InfoContext(ctx, "serving encrypted traffic", "device", Device, "port", port)
	failed := make(chan error, 1)
	go func() { failed <- acceptConns(listener, dev) }()
	select {
	case <-ctx.Done():
		return nil
	case err := <-failed:
		return fmt.Errorf("accept configuration connection: %w", err)
	case <-dev.Wait():
		return fmt.Errorf("device %s was removed", Device)
	}
}

// keepOneHandshakeWorker is installed as the library's verbose logger. It limits the library to one handshake worker,
// because there is no setting for the worker count. Each additional worker is stopped at the moment it logs its start.
//
// When two nodes start a handshake simultaneously, one worker may process the peer's initiation while another processes
// the peer's response. ConsumeMessageResponse does not recheck its state after releasing the lock, so the two workers
// mix their keys. The handshake appears complete, but no traffic passes until the next handshake, 15 s later.
func keepOneHandshakeWorker(format string, args ...any) {
	if format == "Routine: handshake worker %d - started" && args[0] != 1 {
		runtime.Goexit()
	}
}

// acceptConns accepts connections on the socket and passes each to the device.
func acceptConns(listener net.Listener, dev *device.Device) error {
	for {
		c, err := listener.Accept()
		if err != nil {
			return err
		}
		go dev.IpcHandle(c)
	}
}
