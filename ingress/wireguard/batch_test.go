package wireguard

import (
	"os"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/tun"
)

// pipeTUN reads one-byte packets from a pipe, and records the sizes of the batches that are written.
type pipeTUN struct {
	tun.Device
	pipe    *os.File
	batches []int
}

func (p *pipeTUN) File() *os.File { return p.pipe }

func (p *pipeTUN) Read(bufs [][]byte, sizes []int, offset int) (int, error) {
	sizes[0] = 1
	return p.pipe.Read(bufs[0][offset : offset+1])
}

func (p *pipeTUN) Write(bufs [][]byte, _ int) (int, error) {
	p.batches = append(p.batches, len(bufs))
	return len(bufs), nil
}

func TestReadReturnsQueuedPacketsWithoutWaitingForMore(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	device, err := newBatchedTUN(&pipeTUN{pipe: r})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.WriteString("abcdef"); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"abcd", "ef"} {
		packets := make([]byte, 8)
		n, err := device.Read(slices.Collect(slices.Chunk(packets, 1)), make([]int, 8), 0)
		if got := string(packets[:n]); got != want || err != nil {
			t.Fatalf("read %q, %v; want %q", got, err, want)
		}
	}
}

func TestFramesWithDifferentHeadersAreWrittenSeparately(t *testing.T) {
	const offset, vni, sourceMAC, payload = 16, 34, 47, 60
	frame := func(differsAt int) []byte {
		b := make([]byte, offset+100)
		b[offset+9], b[offset+differsAt] = unix.IPPROTO_UDP, 1
		return b
	}
	frames := [][]byte{frame(payload), frame(payload + 1), frame(sourceMAC), frame(payload), frame(vni), frame(vni)[:offset+30], frame(vni)[:offset+20]}
	inner := &pipeTUN{}
	_, err := (&batchedTUN{Device: inner}).Write(frames, offset)
	if want := []int{2, 1, 1, 1, 1, 1}; !slices.Equal(inner.batches, want) || err != nil {
		t.Errorf("wrote batches of %v, %v; want %v", inner.batches, err, want)
	}
}
