package guest

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"testing"

	"github.com/miekg/dns"

	"github.com/muster/muster/integration/nodes"
)

// outsideName resolves to the rack's client.
const outsideName = "www.outside.example"

// largeSize is the size of the outside server's file /large, in bytes.
const largeSize = 300_000

// outside is a web server and a name server outside the cluster.
type outside struct {
	mu       sync.Mutex
	requests map[string]int // by path
}

func serveOutside(t *testing.T, on *nodes.Client) *outside {
	t.Helper()
	o := &outside{requests: make(map[string]int)}
	listener, err := on.Listen(t.Context(), ":80")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	go func() { _ = http.Serve(listener, o) }()

	var conn net.PacketConn
	if err := on.Do(func() (err error) {
		conn, err = net.ListenPacket("udp", netip.AddrPortFrom(on.Addr, 53).String())
		return err
	}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	go func() {
		_ = dns.ActivateAndServe(nil, conn, dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
			reply := new(dns.Msg).SetReply(query)
			reply.RecursionAvailable = true
			if q := query.Question[0]; q.Name != dns.Fqdn(outsideName) {
				reply.Rcode = dns.RcodeNameError
			} else if q.Qtype == dns.TypeA {
				reply.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: q.Name, Rrtype: q.Qtype, Class: q.Qclass}, A: on.Addr.AsSlice()}}
			}
			_ = w.WriteMsg(reply)
		}))
	}()
	return o
}

func (o *outside) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/large" {
		_, _ = w.Write(make([]byte, largeSize))
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.requests[r.URL.Path]++
	fmt.Fprintln(w, "outside")
}

// take returns the number of requests for a path since the previous call.
func (o *outside) take(path string) int {
	o.mu.Lock()
	defer o.mu.Unlock()
	n := o.requests[path]
	delete(o.requests, path)
	return n
}
