package bridge

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/internal/host/sysctl"
)

// TestHalfClosedConnectionGetsLateResponse shortens the host's own conntrack timeout from 60 s to 1 s.
func TestHalfClosedConnectionGetsLateResponse(t *testing.T) {
	inLab(t, func(l *lab) {
		const responseDelay = 2500 * time.Millisecond
		timeout := sysctl.HalfClosedTimeout().Path
		l.start(container("first", nil, "bridge")) // this loads conntrack
		l.must(sysctl.Write(timeout, "1"))
		slow := container("slow", ports{{Target: 80, Published: 8080}}, "bridge")
		l.attach(slow)
		var listener net.Listener
		l.must(namespace.In(netnsOf(slow), func() (err error) {
			listener, err = net.Listen("tcp", ":80")
			return err
		}))
		defer listener.Close()
		client, err := dial(l.peer, "tcp", hostAddr+":8080", 10*time.Second)
		l.must(err)
		defer client.Close()
		server, err := listener.Accept()
		l.must(err)
		defer server.Close()

		l.must(client.(*net.TCPConn).CloseWrite())
		time.Sleep(responseDelay)
		_, err = io.WriteString(server, "late\n")
		l.must(err)
		if got := sendRequest(client, 10*time.Second); got != "late" {
			t.Errorf("the response is %q", got)
		}

		l.must(sysctl.Write(timeout, "7200"))
		l.start(container("last", ports{{Target: 80}}, "bridge"))
		if got, err := sysctl.Read(timeout); got != "7200" {
			t.Errorf("the administrator's timeout of 7200 is now %s, %v", got, err)
		}
	})
}

// TestSourcePortReuseAfterAReplacement lets a client forget a connection that the replaced container had closed.
func TestSourcePortReuseAfterAReplacement(t *testing.T) {
	inLab(t, func(l *lab) {
		published := ports{{Target: 80, Published: 8080}}
		old := l.start(container("old", published, "bridge"))
		pooled, err := dial(l.peer, "tcp", hostAddr+":8080", 10*time.Second)
		l.must(err)
		_, err = io.ReadAll(pooled)
		l.must(err)
		l.run(l.peer, "nft add table ip silent", "nft add chain ip silent out { type filter hook output priority 0 ; }",
			"nft add rule ip silent out tcp flags & rst != 0 drop")
		l.must(pooled.(*net.TCPConn).SetLinger(0))
		l.must(pooled.Close())
		l.run(l.peer, "nft delete table ip silent")

		l.must(l.m.Detach(l.Context(), old.GetId()))
		l.start(container("other", nil, "bridge")) // the replacement must not get the same address
		l.start(container("new", published, "bridge"))
		var again net.Conn
		l.must(namespace.In(l.peer, func() (err error) {
			again, err = (&net.Dialer{LocalAddr: pooled.LocalAddr(), Timeout: 10 * time.Second}).Dial("tcp", hostAddr+":8080")
			return err
		}))
		defer again.Close()
		if got := sendRequest(again, 10*time.Second); got != "new "+peerAddr {
			t.Errorf("the response is %q, want one from the new container", got)
		}
	})
}
