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

// SocketOf is where a process that runs [Serve] under that name takes its
// configuration. The library knows no other directory.
func SocketOf(name string) string { return "/var/run/wireguard/" + name + ".sock" }

// memoryLimit is what the Go runtime tries to keep the process below, in bytes: left
// alone it holds on to 260 MB of buffers.
const memoryLimit = 64 << 20

// Serve is WireGuard for a kernel that has none: it makes the device and carries its
// packets until ctx is done, and the device goes with it. A [Link] configures it by
// that name, which is unique to the node among those of a machine. port is the UDP
// port that it takes packets on.
func Serve(ctx context.Context, name string, port uint16, log *slog.Logger) error {
	debug.SetMemoryLimit(memoryLimit)
	socket, err := ipc.UAPIOpen(name)
	if err != nil {
		return fmt.Errorf("open %s: %w", SocketOf(name), err)
	}
	packets, err := tun.CreateTUN(Device, device.DefaultMTU)
	if err != nil {
		return fmt.Errorf("make device %s: %w", Device, err)
	}
	dev := device.NewDevice(packets, conn.NewDefaultBind(), &device.Logger{
		Verbosef: keepOneHandshakeWorker,
		Errorf: func(format string, args ...any) {
			log.WarnContext(ctx, "device has trouble", "err", fmt.Sprintf(format, args...))
		},
	})
	defer dev.Close()
	// Up it is from now on, which the library takes from the kernel.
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
	orders, err := ipc.UAPIListen(name, socket)
	if err != nil {
		return fmt.Errorf("listen at %s: %w", SocketOf(name), err)
	}
	defer orders.Close()
	log.InfoContext(ctx, "carries encrypted packets", "device", Device, "port", port)
	failed := make(chan error, 1)
	go func() { failed <- take(orders, dev) }()
	select {
	case <-ctx.Done():
		return nil
	case err := <-failed:
		return fmt.Errorf("take configuration: %w", err)
	case <-dev.Wait():
		return fmt.Errorf("device %s was taken away", Device)
	}
}

// keepOneHandshakeWorker is the library's verbose log, and ends each handshake worker
// but the first as it announces itself there: the library has no setting for that.
//
// When two nodes begin a handshake at once, one worker may take the peer's initiation
// while another takes its response. ConsumeMessageResponse does not check its state
// again after it let go of the lock, so the two mix their keys: the handshake seems
// complete, and nothing passes for the 15 s until the next.
func keepOneHandshakeWorker(format string, args ...any) {
	if format == "Routine: handshake worker %d - started" && args[0] != 1 {
		runtime.Goexit()
	}
}

// take hands each client of the socket to the device.
func take(orders net.Listener, dev *device.Device) error {
	for {
		c, err := orders.Accept()
		if err != nil {
			return err
		}
		go dev.IpcHandle(c)
	}
}
