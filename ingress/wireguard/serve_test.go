package wireguard

import (
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.zx2c4.com/wireguard/conn/bindtest"
	"golang.zx2c4.com/wireguard/device"
	"golang.zx2c4.com/wireguard/tun/tuntest"
)

// TestOneHandshakeWorker fails if the library changes the wording of its log messages.
func TestOneHandshakeWorker(t *testing.T) {
	var working atomic.Int32
	announced := make(chan struct{}, runtime.NumCPU())
	dev := device.NewDevice(tuntest.NewChannelTUN().TUN(), bindtest.NewChannelBinds()[0], &device.Logger{
		Errorf: device.DiscardLogf,
		Verbosef: func(format string, args ...any) {
			if strings.Contains(format, "handshake worker") && strings.Contains(format, "started") {
				defer func() { announced <- struct{}{} }()
				keepOneHandshakeWorker(format, args...)
				working.Add(1)
			}
		},
	})
	defer dev.Close()
	for range runtime.NumCPU() {
		select {
		case <-announced:
		case <-time.After(time.Minute):
			t.Fatal("the library does not log a handshake worker for each processor")
		}
	}
	if n := working.Load(); n != 1 {
		t.Errorf("%d workers handle handshakes, want 1", n)
	}
}
