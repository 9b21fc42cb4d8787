package gossip

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

// wires is an in-memory network. Unlike memberlist's mock network, it drops packets sent to a stopped node.
type wires struct {
	mu    sync.Mutex
	wires map[string]*wire // by HOST:PORT
}

// wire is a node's transport. While the wire is cut, it carries no traffic in either direction.
type wire struct {
	net          *wires
	ip           net.IP
	packets      chan *memberlist.Packet
	streams      chan net.Conn
	cut          bool // guarded by net.mu
	dials        atomic.Int64
	noUDP, noTCP atomic.Bool // the node's firewall drops the protocol

	backlog sync.Mutex // orders new connections and Shutdown
	closed  bool
}

const wirePort = 7946

var errCut = errors.New("nobody answers")

func (n *wires) add() *wire {
	n.mu.Lock()
	defer n.mu.Unlock()
	w := &wire{
		net: n, ip: net.IPv4(10, 0, 0, byte(len(n.wires)+1)),
		packets: make(chan *memberlist.Packet, 100), streams: make(chan net.Conn, 10),
	}
	if n.wires == nil {
		n.wires = make(map[string]*wire)
	}
	n.wires[w.addr()] = w
	return w
}

func (w *wire) addr() string { return net.JoinHostPort(w.ip.String(), fmt.Sprint(wirePort)) }

func (w *wire) set(cut bool) {
	w.net.mu.Lock()
	defer w.net.mu.Unlock()
	w.cut = cut
}

// peer returns the transport at addr, or nil if it is unreachable.
func (w *wire) peer(addr string) *wire {
	w.net.mu.Lock()
	defer w.net.mu.Unlock()
	if p := w.net.wires[addr]; p != nil && !p.cut && !w.cut {
		return p
	}
	return nil
}

func (w *wire) FinalAdvertiseAddr(string, int) (net.IP, int, error) { return w.ip, wirePort, nil }

func (w *wire) WriteTo(b []byte, addr string) (time.Time, error) {
	now := time.Now()
	if p := w.peer(addr); p != nil && !p.noUDP.Load() {
		packet := &memberlist.Packet{Buf: append([]byte(nil), b...), From: &net.UDPAddr{IP: w.ip, Port: wirePort}, Timestamp: now}
		select {
		case p.packets <- packet:
		default: // lost, as on a real network
		}
	}
	return now, nil
}

func (w *wire) DialTimeout(addr string, _ time.Duration) (net.Conn, error) {
	w.dials.Add(1)
	p := w.peer(addr)
	if p == nil || p.noTCP.Load() {
		return nil, errCut
	}
	return p.enqueue()
}

// enqueue adds a connection to the backlog, and returns its other end.
func (w *wire) enqueue() (net.Conn, error) {
	w.backlog.Lock()
	defer w.backlog.Unlock()
	if w.closed {
		return nil, errCut
	}
	here, remote := net.Pipe()
	select {
	case w.streams <- remote:
		return here, nil
	default:
		return nil, errCut
	}
}

func (w *wire) PacketCh() <-chan *memberlist.Packet { return w.packets }
func (w *wire) StreamCh() <-chan net.Conn           { return w.streams }

// Shutdown closes the connections in the backlog, as the kernel does. memberlist writes its label without a deadline, so
// a dialer would otherwise wait for ever.
func (w *wire) Shutdown() error {
	w.set(true)
	w.backlog.Lock()
	defer w.backlog.Unlock()
	w.closed = true
	for {
		select {
		case conn := <-w.streams:
			_ = conn.Close()
		default:
			return nil
		}
	}
}
