package bridge

import (
	"io"
	"net"
	"testing"

	"github.com/containerd/errdefs"

	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

func TestEachAddressFamilyHasItsOwnPorts(t *testing.T) {
	inLab(t, func(l *lab) {
		at := func(hostIP string) ports { return ports{{Target: 80, Published: 8080, HostIp: hostIP}} }
		l.start(container("four", at("0.0.0.0"), "bridge"))
		l.run(onHost, "nft flush ruleset") // the next start must not wait for the periodic repair
		l.start(container("six", append(at("::"), &standalonepb.PortBinding{Target: 80}), "bridge"))
		l.expect(
			call{"IPv4", l.peer, "tcp", hostAddr + ":8080", "four " + peerAddr},
			call{"IPv6", l.peer, "tcp", "[" + hostAddr6 + "]:8080", "six 172.17.0.1"},
		)
		_, err := l.m.Attach(l.Context(), container("late", at("127.0.0.1"), "bridge"))
		expectError(t, err, errdefs.ErrFailedPrecondition, "port is already allocated")
	})
}

func TestRelayDeliversAResponseAfterTheClientsEOF(t *testing.T) {
	listen := func() net.Listener {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
		return l
	}
	published, server := listen(), listen()
	go proxy(t.Context(), published, server.Addr().(*net.TCPAddr).AddrPort)
	go func() {
		if c, err := server.Accept(); err == nil {
			defer c.Close()
			received, _ := io.ReadAll(c)
			_, _ = c.Write(received)
		}
	}()
	client, err := net.DialTCP("tcp", nil, published.Addr().(*net.TCPAddr))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	_, _ = io.WriteString(client, "hello")
	_ = client.CloseWrite()
	if got, err := io.ReadAll(client); string(got) != "hello" {
		t.Errorf("got %q, %v", got, err)
	}
}
