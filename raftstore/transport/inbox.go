package transport

import (
	"sync"

	"github.com/hashicorp/raft"
)

// Inbox is the request queue that raft's main loop reads. Unlike the queue of raft's own
// transports, it lets callers add requests.
type Inbox struct {
	// Close stops the inbox. It is idempotent.
	Close func()

	requests chan raft.RPC
	closed   <-chan struct{}
}

// NewInbox returns an inbox that forwards the transport's requests until it is closed. It forwards only the requests
// that the filter accepts.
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

// Requests returns the channel that raft reads.
func (in *Inbox) Requests() <-chan raft.RPC { return in.requests }

// Put waits until raft has taken the request, or the inbox is closed.
func (in *Inbox) Put(rpc raft.RPC) {
	select {
	case in.requests <- rpc:
	case <-in.closed:
	}
}
