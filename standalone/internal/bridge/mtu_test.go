package bridge

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/ingress/namespace"
)

// TestDownloadsCrossASmallMTU lowers the host's MTU after the containers have started. The host's veth then drops the
// neighbor's full-size packets without an ICMP error.
func TestDownloadsCrossASmallMTU(t *testing.T) {
	inLab(t, func(l *lab) {
		const size = 300_000
		l.create(&spec{Name: "app", Ipv6: true})
		l.create(&spec{Name: "narrow", Options: map[string]string{optionMTU: "1300"}})
		plain, dual, narrow := l.start(container("plain", nil, "bridge")), l.start(container("dual", nil, "app")), l.start(container("narrow", nil, "narrow"))
		l.run(onHost, "ip link set up0 mtu 1450")
		l.run(l.peer, "ip link set up0 gso_max_segs 1") // a veth passes unsegmented packets of any size
		var server net.Listener
		l.must(namespace.In(l.peer, func() (err error) { server, err = net.Listen("tcp", ":80"); return err }))
		defer server.Close()
		go func() {
			for c, err := server.Accept(); err == nil; c, err = server.Accept() {
				go func() { _, _ = c.Write(make([]byte, size)); _ = c.Close() }()
			}
		}()
		for _, c := range []call{
			{reason: "default network", from: netnsOf(plain), to: peerAddr},
			{reason: "IPv6", from: netnsOf(dual), to: peerAddr6},
			{reason: "explicit MTU", from: netnsOf(narrow), to: peerAddr},
		} {
			conn, err := dial(c.from, "tcp", net.JoinHostPort(c.to, "80"), 10*time.Second)
			l.must(err)
			_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
			if n, err := io.Copy(io.Discard, conn); n != size {
				l.Errorf("%s: received %d bytes: %v", c.reason, n, err)
			}
			_ = conn.Close()
		}
		if link := l.run(netnsOf(narrow), "ip link show eth0"); !strings.Contains(link, "mtu 1300") {
			l.Errorf("the network's option has no effect: %s", link)
		}
	})
}
