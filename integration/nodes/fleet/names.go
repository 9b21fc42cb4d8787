package fleet

import (
	"context"
	"time"

	"github.com/miekg/dns"

	"github.com/muster/muster/integration/nodes"
)

// LookUp queries the resolver in a task's network namespace. Like a real client, it retries if
// there is no response within a second. It returns the IPv4 addresses in response order, or the
// IPv6 addresses if there are no IPv4 addresses. If there are none, rcode gives the reason.
func LookUp(from *nodes.Namespace, name string) (addrs []string, rcode string, err error) {
	for range 5 {
		if addrs, rcode, err = lookUpOnce(from, name, dns.TypeA); err == nil && len(addrs) == 0 && rcode == "NOERROR" {
			addrs, rcode, err = lookUpOnce(from, name, dns.TypeAAAA)
		}
		if err == nil {
			return addrs, rcode, nil
		}
	}
	return nil, "", err
}

func lookUpOnce(from *nodes.Namespace, name string, kind uint16) (addrs []string, rcode string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	conn, err := from.Dial(ctx, "udp", "127.0.0.11:53")
	if err != nil {
		return nil, "", err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Second))
	q := new(dns.Msg)
	q.SetQuestion(name+".", kind)
	on := &dns.Conn{Conn: conn}
	if err := on.WriteMsg(q); err != nil {
		return nil, "", err
	}
	m, err := on.ReadMsg()
	if err != nil {
		return nil, "", err
	}
	for _, rr := range m.Answer {
		switch rr := rr.(type) {
		case *dns.A:
			addrs = append(addrs, rr.A.String())
		case *dns.AAAA:
			addrs = append(addrs, rr.AAAA.String())
		}
	}
	return addrs, dns.RcodeToString[m.Rcode], nil
}
