package agent

import (
	"fmt"
	"log/slog"
	"sync"

	"google.golang.org/grpc"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/wait"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// sender sends messages from its own goroutine. Flow control may block a send, and reading must continue
// meanwhile, or the two sides would deadlock. The queue has no limit of its own, so the handler must limit the messages
// that it produces.
type sender struct {
	stream client
	log    *slog.Logger
	due    wait.Signal
	quit   chan struct{}
	done   chan struct{}

	mu    sync.Mutex
	queue []*dispatchpb.SessionRequest
	last  bool // close the sending side once the queue is empty
}

func newSender(stream client, log *slog.Logger) *sender {
	s := &sender{stream: stream, log: log, due: wait.NewSignal(), quit: make(chan struct{}), done: make(chan struct{})}
	go s.run()
	return s
}

// put queues messages.
func (s *sender) put(msgs ...*dispatchpb.SessionRequest) {
	s.mu.Lock()
	s.queue = append(s.queue, msgs...)
	s.mu.Unlock()
	s.due.Notify()
}

// closeSend closes the sending side of the stream once the queue is sent.
func (s *sender) closeSend() {
	s.mu.Lock()
	s.last = true
	s.mu.Unlock()
	s.due.Notify()
}

// stop stops the goroutine and waits for it. The caller has closed the stream, which unblocks a
// pending Send.
func (s *sender) stop() {
	close(s.quit)
	<-s.done
}

// send sends a message. It drops a message that cannot be encoded. Such a message would otherwise be resent and break
// every later session too.
func (s *sender) send(msg *dispatchpb.SessionRequest) error {
	text.CleanMessage(msg)
	var encoded grpc.PreparedMsg
	if err := encoded.Encode(s.stream, msg); err != nil {
		s.log.Error("dropped a message that cannot be sent to the manager", "kind", fmt.Sprintf("%T", msg.GetKind()), "err", err)
		return nil
	}
	return s.stream.SendMsg(&encoded)
}

func (s *sender) run() {
	defer close(s.done)
	for {
		select {
		case <-s.quit:
			return
		case <-s.due:
		}
		s.mu.Lock()
		queue, last := s.queue, s.last
		s.queue = nil
		s.mu.Unlock()
		for _, msg := range queue {
			if s.send(msg) != nil {
				return // the stream closed; the reader gets the error
			}
		}
		if last {
			_ = s.stream.CloseSend()
			return
		}
	}
}
