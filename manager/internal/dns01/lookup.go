package dns01

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	queryTimeout = 5 * time.Second
	// maxServers limits the name servers of a zone that are queried.
	maxServers = 13
	// probeLabel is a label that no zone is expected to have.
	probeLabel = "_muster-wildcard-probe"
)

// resolvers returns the addresses of the recursive resolvers. Cloudflare serves only public zones, so its default
// bypasses the host's resolvers, which may have an internal view of a zone.
func (c *Client) resolvers() (addrs []string) {
	switch {
	case len(c.Settings.GetResolvers()) > 0:
		return c.Settings.GetResolvers()
	case c.Settings.GetProvider() == clusterpb.ACMEDNS_PROVIDER_CLOUDFLARE:
		return []string{"1.1.1.1:53", "[2606:4700:4700::1111]:53"}
	}
	if host, err := dns.ClientConfigFromFile("/etc/resolv.conf"); err == nil {
		for _, server := range host.Servers {
			addrs = append(addrs, net.JoinHostPort(server, host.Port))
		}
	}
	return addrs
}

// serversOf returns the alternative addresses of each server to query about a zone. These are the reachable
// authoritative servers, which have no cache. If there are none, or if zone is "", the resolvers act as one server.
func (c *Client) serversOf(ctx context.Context, zone string) [][]string {
	if c.servers == nil {
		c.servers = make(map[string][][]string)
	}
	servers, known := c.servers[zone]
	if !known && zone != "" {
		servers = c.authorities(ctx, zone)
	}
	if len(servers) == 0 {
		servers = [][]string{c.resolvers()}
	}
	c.servers[zone] = servers
	return servers
}

func (c *Client) authorities(ctx context.Context, zone string) (servers [][]string) {
	sources, primary := c.resolvers(), c.Settings.GetServer()
	reply, err := c.query(ctx, sources, zone, dns.TypeNS)
	if err != nil && primary != "" { // the zone may still have secondaries
		sources = slices.Concat([]string{primary}, sources)
		reply, _ = c.query(ctx, sources, zone, dns.TypeNS)
	}
	names := answers[*dns.NS](reply)
	for _, ns := range names[:min(len(names), maxServers)] {
		if addr := c.reach(ctx, sources, zone, ns.Ns); addr != "" {
			servers = append(servers, []string{addr})
		}
	}
	if len(servers) == 0 && primary != "" && (len(names) == 0 || err != nil) {
		return [][]string{{primary}} // the zone is private
	}
	return servers
}

// reach returns an address at which a name server responds for a zone, or "". It tries one address of each family,
// which it looks up at sources.
func (c *Client) reach(ctx context.Context, sources []string, zone, server string) string {
	for _, qtype := range []uint16{dns.TypeA, dns.TypeAAAA} {
		reply, _ := c.query(ctx, sources, server, qtype)
		records := answers[dns.RR](reply)
		i := slices.IndexFunc(records, func(rr dns.RR) bool { return rr.Header().Rrtype == qtype })
		if i < 0 {
			continue
		}
		addr := net.JoinHostPort(dns.Field(records[i], 1), "53")
		if soa, err := c.query(ctx, []string{addr}, zone, dns.TypeSOA); err == nil && soa.Authoritative {
			return addr
		}
	}
	return ""
}

// alias returns the target of a name's CNAME record, or "". isDelegated reports that the name belongs to a child of the
// zone. zone is "" for a name outside the provider's zones.
//
// A CNAME record that the server derives from a wildcard is ignored, because the TXT record will take precedence.
func (c *Client) alias(ctx context.Context, zone, name string) (target string, isDelegated bool, err error) {
	addrs := slices.Concat(c.serversOf(ctx, zone)...)
	reply, err := c.query(ctx, addrs, name, dns.TypeCNAME)
	if err != nil {
		return "", false, err
	}
	if target = targetOf(reply); target == "" {
		return "", zone != "" && slices.ContainsFunc(reply.Ns, func(rr dns.RR) bool {
			h := rr.Header()
			return (h.Rrtype == dns.TypeNS || h.Rrtype == dns.TypeSOA) && strings.HasSuffix(strings.ToLower(h.Name), "."+zone+".")
		}), nil
	}
	_, parent, _ := strings.Cut(name, ".")
	sibling, err := c.query(ctx, addrs, probeLabel+"."+parent, dns.TypeCNAME)
	if err != nil || targetOf(sibling) == target {
		return "", false, err
	}
	return target, false, nil
}

func targetOf(reply *dns.Msg) string {
	for _, cname := range answers[*dns.CNAME](reply) {
		return strings.ToLower(strings.TrimSuffix(cname.Target, "."))
	}
	return ""
}

// answers returns the records of one type in a reply, which may be nil.
func answers[T dns.RR](reply *dns.Msg) (records []T) {
	if reply == nil {
		return nil
	}
	for _, rr := range reply.Answer {
		if record, ok := rr.(T); ok {
			records = append(records, record)
		}
	}
	return records
}

// query returns the first reply that either has the name or denies its existence.
func (c *Client) query(ctx context.Context, addrs []string, name string, qtype uint16) (*dns.Msg, error) {
	last := errors.New("the leader's host has no resolver")
	for _, addr := range addrs {
		switch reply, err := exchange(ctx, c.Connect, addr, new(dns.Client), new(dns.Msg).SetQuestion(dns.Fqdn(name), qtype)); {
		case err != nil:
			last = fmt.Errorf("%s: %w", addr, err)
		case reply.Rcode == dns.RcodeSuccess || reply.Rcode == dns.RcodeNameError:
			return reply, nil
		default:
			last = fmt.Errorf("%s responds with %s", addr, dns.RcodeToString[reply.Rcode])
		}
	}
	return nil, last
}

// exchange sends one message over TCP. It may return both a reply and an error.
func exchange(ctx context.Context, connect func(context.Context, string) (net.Conn, error), addr string, client *dns.Client, m *dns.Msg) (*dns.Msg, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	conn, err := connect(ctx, addr)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	client.Timeout = queryTimeout
	reply, _, err := client.ExchangeWithConnContext(ctx, m, &dns.Conn{Conn: conn})
	return reply, err
}
