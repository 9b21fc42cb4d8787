package pebble

import (
	"io"
	"testing"

	"github.com/muster/muster/integration/nodes"
)

// RelayTCP forwards the connections to an address of a host until the test ends. It calls admit before it forwards each
// connection.
func RelayTCP(t *testing.T, on *nodes.Namespace, from, to string, admit func()) {
	t.Helper()
	listener, err := on.Listen(t.Context(), from)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for in, err := listener.Accept(); err == nil; in, err = listener.Accept() {
			go func() {
				defer in.Close()
				admit()
				if out, err := on.Dial(t.Context(), "tcp", to); err == nil {
					defer out.Close()
					go func() { _, _ = io.Copy(out, in) }()
					_, _ = io.Copy(in, out)
				}
			}()
		}
	}()
}
