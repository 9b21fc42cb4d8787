package inside

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/chunk"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/event"
	insidepb "github.com/muster/muster/proto/inside/v1"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/worker/executor"
)

// ForwardPort forwards one TCP connection to a task.
func (s *Server) ForwardPort(stream insidepb.InsideService_ForwardPortServer) error {
	r, err := receiveFirst(stream.Recv)
	if err != nil {
		return err
	}
	if r.GetPort() == 0 || r.GetPort() > port.Max || len(r.GetData()) > 0 {
		return errtext.Invalidf("port %d: the first message must have a port from 1 to %d and no data", r.GetPort(), port.Max)
	}
	conn, err := s.dial(stream.Context(), r.GetContainerId(), strconv.Itoa(int(r.GetPort())))
	if err != nil {
		return err
	}
	context.AfterFunc(stream.Context(), func() { _ = conn.Close() }) // the context is also canceled when this handler returns
	written := make(chan error, 1)
	go func() {
		_, err := io.Copy(conn, chunk.Receive(stream.Recv))
		_ = conn.CloseWrite()
		written <- err
	}()
	client := chunk.Writer(func(data []byte) error { return stream.Send(&insidepb.ForwardPortResponse{Data: data}) })
	if _, err := io.Copy(client, conn); err != nil {
		return err
	}
	return cmp.Or(stream.Send(&insidepb.ForwardPortResponse{Eof: true}), <-written)
}

// dial tries loopback and then the task's addresses, because a process may listen on any of them.
func (s *Server) dial(ctx context.Context, id, number string) (executor.Conn, error) {
	c, err := s.kind().running(id)
	if err := cmp.Or(err, c.errPaused); err != nil {
		return nil, err
	}
	if s.forwards.add(call.From(ctx).String() + " " + id + " " + number) {
		c.record(ctx, event.PortForward, "port", number)
	}
	ctx, cancel := context.WithTimeout(ctx, runtimeTimeout)
	defer cancel()
	for _, ip := range append([]string{"127.0.0.1", "::1"}, c.addresses...) {
		conn, errDial := s.Runtime.Dial(ctx, id, net.JoinHostPort(ip, number))
		if errDial == nil {
			return conn, nil
		}
		err = cmp.Or(err, errDial)
	}
	return nil, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("port %s of %s: %v", number, c, err))
}

// recentEvents deduplicates events, so that a browser's many connections do not push out other events.
type recentEvents struct {
	mu    sync.Mutex
	since map[string]time.Time
}

// add records key and reports whether it is new. A key is new unless it was recorded within the last minute.
func (r *recentEvents) add(key string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.since, func(_ string, t time.Time) bool { return time.Since(t) >= time.Minute })
	if _, known := r.since[key]; known {
		return false
	}
	if r.since == nil {
		r.since = make(map[string]time.Time)
	}
	r.since[key] = time.Now()
	return true
}
