package agent

import (
	"sync"

	"google.golang.org/grpc"
)

// idleConns keeps the connections to responsive followers open until a leader is found. Otherwise every node would do a
// TLS handshake with every manager several times a second, just when the managers are busy electing a leader.
type idleConns struct {
	mu    sync.Mutex
	conns map[string]*grpc.ClientConn // by address
}

func (i *idleConns) put(addr string, conn *grpc.ClientConn) {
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
func (i *idleConns) take(addr string) *grpc.ClientConn {
	i.mu.Lock()
	defer i.mu.Unlock()
	conn := i.conns[addr]
	delete(i.conns, addr)
	return conn
}

func (i *idleConns) isEmpty() bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return len(i.conns) == 0
}

// clear closes all connections in the background, because closing takes seconds if a manager is gone.
func (i *idleConns) clear() {
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, conn := range i.conns {
		go conn.Close()
	}
	i.conns = nil
}
