package daemon

import (
	"net"
	"testing"
)

func TestIsListening(t *testing.T) {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if !isListening(l.Addr().String()) {
		t.Error("a process that is too busy to accept connections was reported as not listening")
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	for _, addr := range []string{"127.0.0.1:0", "[::1]:0", ""} {
		if isListening(addr) {
			t.Errorf("%q is listening", addr)
		}
	}
}
