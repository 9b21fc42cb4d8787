package gossip

import (
	"context"
	"encoding/binary"
	"log/slog"
	"net"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// encrypted returns the header of an n-byte message that cannot be decrypted.
func encrypted(n uint32) []byte {
	const encryptMsg = 10
	return binary.BigEndian.AppendUint32([]byte{encryptMsg}, n)
}

// TestUnauthenticatedClientsUseLimitedMemory opens as many connections as the node accepts, without knowing the gossip
// key. Each connection sends most of a message of memberlist's maximum size.
func TestUnauthenticatedClientsUseLimitedMemory(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	port := l.Addr().(*net.TCPAddr).Port
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	g, err := New(Config{
		ID: "a", Keys: [][]byte{key(1)}, BindAddr: "127.0.0.1", BindPort: port, Advertise: "127.0.0.1",
		Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- g.Run(ctx) }()
	select {
	case <-g.Changed(): // listening, and alive in its own view
	case err := <-done:
		t.Fatal(err)
	}

	const size, clients = 16 << 20, 32
	before := liveHeap()
	data := make([]byte, 1<<20)
	var sent sync.WaitGroup
	for i := range clients {
		d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, byte(2+i))}}
		conn, err := d.DialContext(ctx, "tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		sent.Go(func() {
			_, err := conn.Write(encrypted(size + 1))
			for range size / len(data) {
				if err != nil {
					return // refused
				}
				_, err = conn.Write(data)
			}
		})
	}
	sent.Wait()
	if got := liveHeap() - before; got > 100<<20 {
		t.Errorf("%d strangers take %d MiB", clients, got>>20)
	}
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// liveHeap returns the size of the live heap.
func liveHeap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// from is a connection that comes from an address.
type from struct {
	net.Conn
	addr net.Addr
}

func (f from) RemoteAddr() net.Addr { return f.addr }

// TestStreamsAreLimited checks that one address cannot use up all streams, and that closing a stream
// frees a slot.
func TestStreamsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := new(wires).add()
		b := limitTransport(w, func() int { return 1 })
		var far []net.Conn
		come := func(last byte) (taken net.Conn) {
			here, remote := net.Pipe()
			far = append(far, remote)
			w.streams <- from{here, &net.TCPAddr{IP: net.IPv4(192, 0, 2, last), Port: 5000 + len(far)}}
			synctest.Wait()
			select {
			case taken = <-b.StreamCh():
			default:
			}
			return taken
		}
		var open []net.Conn
		for i := range maxStreamsPerAddr {
			if open = append(open, come(1)); open[i] == nil {
				t.Fatalf("connection %d was not accepted", i)
			}
		}
		if come(1) != nil {
			t.Error("a connection over the per-address limit was accepted")
		}
		for i := len(open); i < maxStreams; i++ {
			if open = append(open, come(byte(2+i/maxStreamsPerAddr))); open[i] == nil {
				t.Fatalf("connection %d, from another address, was not accepted", i)
			}
		}
		if come(200) != nil {
			t.Error("a connection over the total limit was accepted")
		}
		if err := open[0].Close(); err != nil {
			t.Error(err)
		}
		last := come(200)
		if last == nil {
			t.Error("no connection was accepted after one was closed")
		}
		for _, c := range append(append(open[1:], far...), last) {
			_ = c.Close()
		}
		if err := b.Shutdown(); err != nil {
			t.Error(err)
		}
	})
}

// TestReadLimitGrowsWithCluster checks that a connection's read limit scales with the number of
// nodes.
func TestReadLimitGrowsWithCluster(t *testing.T) {
	for _, nodes := range []int{1, 1000} {
		synctest.Test(t, func(t *testing.T) {
			w := new(wires).add()
			b := limitTransport(w, func() int { return nodes })
			here, remote := net.Pipe()
			conn := b.limit(here, func() {})
			go func() {
				_, _ = remote.Write(make([]byte, 1<<20))
			}()
			got, buf := 0, make([]byte, 1000)
			for {
				n, err := conn.Read(buf)
				if got += n; err != nil {
					break
				}
			}
			if want := maxMessage + nodes*maxMessagePerNode; got != want {
				t.Errorf("read %d bytes in a cluster of %d nodes, want %d", got, nodes, want)
			}
			_, _ = conn.Close(), remote.Close()
			if err := b.Shutdown(); err != nil {
				t.Error(err)
			}
			time.Sleep(time.Second) // let the writer exit
		})
	}
}
