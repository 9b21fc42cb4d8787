package agent

import (
	"sync"

	"google.golang.org/grpc"
)

// idle keeps the connections to responsive non-leaders open until a leader is found. Otherwise
// every node would do a TLS handshake with every manager several times a second, just when they are
// busy electing a leader.
type idle struct {
	mu    sync.Mutex
	conns map[string]*grpc.ClientConn // by address
}

func (i *idle) put(addr string, conn *grpc.ClientConn) {
	if old := i.take(addr); old != nil {
		_ = old.Close()
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.conns == nil {
		i.conns = make(map[string]*grpc.ClientConn)
	}
	i.conns[addr] = conn
}

// take returns nil if there is no connection to addr.
func (i *idle) take(addr string) *grpc.ClientConn {
	i.mu.Lock()
	defer i.mu.Unlock()
	conn := i.conns[addr]
	delete(i.conns, addr)
	return conn
}

// clear closes all connections in the background, because closing takes seconds if a manager is gone.
func (i *idle) clear() {
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, conn := range i.conns {
		go conn.Close()
	}
	i.conns = nil
}
