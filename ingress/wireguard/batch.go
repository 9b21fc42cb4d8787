package wireguard

import (
	"bytes"
	"errors"
	"unsafe"

	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/tun"
)

// batchedTUN is a TUN device that moves VXLAN frames in batches.
type batchedTUN struct {
	tun.Device
	fd int32
}

func newBatchedTUN(d tun.Device) (*batchedTUN, error) {
	file, err := d.File().SyscallConn()
	if err != nil {
		return nil, err
	}
	t := &batchedTUN{Device: d}
	return t, file.Control(func(fd uintptr) { t.fd = int32(fd) })
}

// Read waits for one packet, and also returns the packets that are already queued. The kernel segments a task's large
// TCP packet into frames before it queues them. If the frames were read one at a time, each would be encrypted, sent,
// received and routed on its own.
func (t *batchedTUN) Read(bufs [][]byte, sizes []int, offset int) (total int, err error) {
	for {
		n, err := t.Device.Read(bufs[total:], sizes[total:], offset)
		total += n
		// Keep half of the buffers for the next packet, which the library may have to segment.
		if err != nil || n > 1 || total >= len(bufs)/2 || !t.isReadable() {
			return total, err
		}
	}
}

// isReadable reports whether a packet is queued. It runs for each frame and never blocks, so it bypasses the Go
// scheduler. Its result does not matter once the device is closed, because the next read fails.
func (t *batchedTUN) isReadable() bool {
	fd, timeout := unix.PollFd{Fd: t.fd, Events: unix.POLLIN}, unix.Timespec{}
	//nolint:gosec // the kernel uses the pointers only during the call
	n, _, _ := unix.RawSyscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(&fd)), 1, uintptr(unsafe.Pointer(&timeout)), 0, 0, 0)
	return n == 1
}

// Write passes several frames to the library in one batch only if they have the same VNI and MAC addresses. This
// restriction is needed because the library merges the datagrams of a UDP flow into one packet, and nftables checks
// only the first frame of that packet.
func (t *batchedTUN) Write(bufs [][]byte, offset int) (total int, errs error) {
	for len(bufs) > 0 {
		first, same := frameHeader(bufs[0][offset:]), 1
		for same < len(bufs) && bytes.Equal(first, frameHeader(bufs[same][offset:])) {
			same++
		}
		n, err := t.Device.Write(bufs[:same], offset)
		total, errs, bufs = total+n, errors.Join(errs, err), bufs[same:]
	}
	return total, errs
}

// frameHeader returns the part of a UDP datagram that holds the VXLAN header and the MAC addresses. Peers have only
// IPv4 addresses, and the library does not merge packets with IP options.
func frameHeader(packet []byte) []byte {
	const protocol, start, end = 9, 20 + 8, 20 + 8 + 8 + 12
	if len(packet) < start || packet[protocol] != unix.IPPROTO_UDP {
		return nil
	}
	return packet[start:min(end, len(packet))]
}
