package quota_test

import (
	"net"
	"testing"

	"github.com/muster/muster/internal/quota"
)

// backlog is a listener with a number of pending connections, all from one address.
type backlog struct {
	net.Listener
	left int
}

func (l *backlog) Accept() (net.Conn, error) {
	if l.left--; l.left < 0 {
		return nil, net.ErrClosed
	}
	conn, _ := net.Pipe()
	return conn, nil
}

func TestConnectionsAreLimitedForEachAddress(t *testing.T) {
	callers := &backlog{left: 2}
	l := quota.Listener(callers, 10, 1)
	first, _ := l.Accept()
	if _, err := l.Accept(); err == nil {
		t.Error("a second connection is accepted")
	}
	first.Close()
	callers.left = 1
	if _, err := l.Accept(); err != nil {
		t.Error("a closed connection still counts")
	}
}
