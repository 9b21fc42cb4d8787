package nodes

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// SetDistance delays every frame that the node sends, and drops the fraction "loss" of them, until the test ends. The
// frames pass through this process, between two TAP devices, because not every kernel has netem.
func SetDistance(n *Node, delay time.Duration, loss float64) error {
	w, bridge := n.port.wire, n.port.name+"br"
	if err := w.ip("-n " + w.Name + " link add " + bridge + " up type bridge"); err != nil {
		return err
	}
	near, err := w.addTAP(n.port.name+"near", bridge)
	if err != nil {
		return err
	}
	n.rack.t.Cleanup(func() { _ = near.Close() })
	far, err := w.addTAP(n.port.name+"far", mainBridge)
	if err != nil {
		return err
	}
	n.rack.t.Cleanup(func() { _ = far.Close() })
	go relayFrames(near, far, delay, loss)
	go relayFrames(far, near, 0, 0)
	return n.port.plug(bridge)
}

// addTAP adds a TAP device to a bridge. Closing the file removes the device.
func (w *wire) addTAP(name, bridge string) (*os.File, error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
	var fd int
	err = w.Do(func() (err error) {
		fd, err = unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("open /dev/net/tun: %w", err)
	}
	if err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err == nil {
		err = w.ip("-n " + w.Name + " link set " + name + " master " + bridge + " up")
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("add TAP device %s: %w", name, err), unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), name), nil
}

// relayFrames copies frames in order, until "from" is closed.
func relayFrames(from, to *os.File, delay time.Duration, loss float64) {
	type frame struct {
		data []byte
		due  time.Time
	}
	queue := make(chan frame, 4096)
	defer close(queue)
	go func() {
		for f := range queue {
			time.Sleep(time.Until(f.due))
			_, _ = to.Write(f.data) // fails only when the test ends
		}
	}()
	buffer := make([]byte, 1<<16)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		if rand.Float64() >= loss {
			queue <- frame{bytes.Clone(buffer[:n]), time.Now().Add(delay)}
		}
	}
}
