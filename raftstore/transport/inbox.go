package transport

import (
	"sync"

	"github.com/hashicorp/raft"
)

// Inbox is the queue of requests that raft's main loop reads. Unlike that of raft's own
// transports, it can be added to.
type Inbox struct {
	// Close ends the inbox. It may be called more than once.
	Close func()

	requests chan raft.RPC
	closed   <-chan struct{}
}

// NewInbox returns an inbox that passes on the requests of a transport, as far as filter
// lets them through, until it is closed.
func NewInbox(from <-chan raft.RPC, filter func(raft.RPC) (raft.RPC, bool)) *Inbox {
	closed := make(chan struct{})
	in := &Inbox{Close: sync.OnceFunc(func() { close(closed) }), requests: make(chan raft.RPC), closed: closed}
	go func() {
		for {
			select {
			case rpc := <-from:
				if rpc, ok := filter(rpc); ok {
					in.Put(rpc)
				}
			case <-closed:
				return
			}
		}
	}()
	return in
}

// Requests is what raft reads.
func (in *Inbox) Requests() <-chan raft.RPC { return in.requests }

// Put waits until raft has taken the request, or the inbox is closed.
func (in *Inbox) Put(rpc raft.RPC) {
	select {
	case in.requests <- rpc:
	case <-in.closed:
	}
}
