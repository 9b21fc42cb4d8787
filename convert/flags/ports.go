package flags

import (
	"encoding/csv"
	"errors"
	"net/netip"
	"strconv"
	"strings"

	"github.com/muster/muster/internal/errtext"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/port"
)

// Ports is a published port, or a range of them, in Docker's short form
// [[HOST-IP:]PUBLISHED:]TARGET[/PROTOCOL] or long form target=…,published=….
var Ports = Kind[[]*clusterpb.Port]{"port", parsePorts}

// Target is a port in the format of --publish-rm: TARGET[/PROTOCOL].
var Target = Kind[*clusterpb.Port]{"port", parseTarget}

const portForm = "must be [[HOST-IP:]PUBLISHED:]TARGET[/tcp|/udp|/sctp], ports from 1 to 65535, or " +
	"target=PORT[,published=PORT][,protocol=tcp|udp|sctp][,mode=ingress|host][,host_ip=IP][,allow=CIDR[;CIDR...]]"

func parsePorts(s string) ([]*clusterpb.Port, error) {
	if strings.Contains(s, "=") {
		return parseLongPort(s)
	}
	return parseShortPorts(s)
}

func parseLongPort(s string) ([]*clusterpb.Port, error) {
	fields, err := csv.NewReader(strings.NewReader(s)).Read()
	if err != nil {
		return nil, errorf("%s", portForm)
	}
	p := &clusterpb.Port{Protocol: clusterpb.Port_PROTOCOL_TCP, Mode: clusterpb.Port_MODE_INGRESS}
	for _, field := range fields {
		key, value, _ := strings.Cut(field, "=")
		switch strings.ToLower(strings.TrimSpace(key)) {
		case "target":
			p.Target, err = parsePort(value)
		case "published":
			p.Published, err = parsePort(value)
		case "protocol":
			p.Protocol, err = parseProtocol(value)
		case "mode":
			p.Mode, err = parsePortMode(value)
		case "host_ip":
			p.HostIp, err = parseHostIP(value)
		case "allow":
			p.Allow, err = parseAllowed(p.GetAllow(), value)
		default:
			err = errorf("unknown key %q: %s", key, portForm)
		}
		if err != nil {
			return nil, err
		}
	}
	if p.GetTarget() == 0 {
		return nil, errorf("has no target: %s", portForm)
	}
	return []*clusterpb.Port{p}, nil
}

// parseHostIP returns the address in canonical form.
func parseHostIP(s string) (string, error) {
	if a, err := netip.ParseAddr(port.Unbracketed(s)); err == nil {
		s = a.String()
	}
	if _, err := port.ParseHostIP(s); err != nil {
		return "", errors.New(errtext.Line(err))
	}
	return s, nil
}

// parseAllowed appends the clients in CIDR[;CIDR...] to list, in canonical form. A plain address
// means that single client.
func parseAllowed(list []string, s string) ([]string, error) {
	for one := range strings.SplitSeq(s, ";") {
		if a, err := netip.ParseAddr(one); err == nil {
			one = netip.PrefixFrom(a, a.BitLen()).String()
		}
		p, err := parseSubnet(one)
		if err != nil {
			return nil, errorf("allowed client %q %s", one, err)
		}
		list = append(list, p.String())
	}
	return list, nil
}

func parseShortPorts(s string) ([]*clusterpb.Port, error) {
	rest, name, hasProtocol := strings.Cut(s, "/")
	protocol := clusterpb.Port_PROTOCOL_TCP
	if hasProtocol {
		var err error
		if protocol, err = parseProtocol(name); err != nil {
			return nil, err
		}
	}
	host, target, found := strings.CutLast(rest, ":")
	if !found {
		host, target = "", rest
	}
	ip, published, hasIP := strings.CutLast(host, ":")
	if !hasIP {
		ip, published = "", host
	}
	first, last, err := parseRange(target)
	if err != nil {
		return nil, err
	}
	var list []*clusterpb.Port
	switch {
	case published != "":
		list, err = parsePublished(protocol, published, target, first, last)
	case found && !hasIP:
		err = errorf("%s", portForm)
	default:
		list = ports(protocol, first, last-first+1, 0, 0)
	}
	if err != nil || !hasIP {
		return list, err
	}
	if ip, err = parseHostIP(ip); err != nil {
		return nil, err
	}
	for _, p := range list {
		p.HostIp = ip
	}
	return list, nil
}

// parsePublished parses a published port range and maps it to the target range [first, last].
func parsePublished(protocol clusterpb.Port_Protocol, published, target string, first, last uint32) ([]*clusterpb.Port, error) {
	low, high, err := parseRange(published)
	switch {
	case err != nil:
		return nil, err
	case last == first: // every published port maps to the same target
		return ports(protocol, first, 1, low, high-low+1), nil
	case high-low != last-first:
		return nil, errorf("the ranges %s and %s differ in length", published, target)
	}
	return ports(protocol, first, last-first+1, low, high-low+1), nil
}

// ports pairs a range of target ports with a range of published ports. The first range starts at "target" and has
// "targets" ports. The second starts at "published" and has n ports. If there are several target ports, n must be 0 or
// equal to their number. If there is a single target port, n may be any number.
func ports(protocol clusterpb.Port_Protocol, target, targets, published, n uint32) []*clusterpb.Port {
	list := make([]*clusterpb.Port, max(targets, n))
	for i := range list {
		p := &clusterpb.Port{Protocol: protocol, Mode: clusterpb.Port_MODE_INGRESS, Target: target}
		if targets > 1 {
			p.Target += uint32(i)
		}
		if n > 0 {
			p.Published = published + uint32(i)
		}
		list[i] = p
	}
	return list
}

func parseTarget(s string) (*clusterpb.Port, error) {
	const form = "must be the port in the container, as TARGET or TARGET/tcp, TARGET/udp or TARGET/sctp"
	number, name, hasProtocol := strings.Cut(s, "/")
	p := &clusterpb.Port{}
	n, err := parsePort(number)
	if err != nil {
		return nil, errorf("%s", form)
	}
	p.Target = n
	if hasProtocol {
		if p.Protocol, err = parseProtocol(name); err != nil {
			return nil, err
		}
	}
	return p, nil
}

func parseRange(s string) (first, last uint32, err error) {
	low, high, isRange := strings.Cut(s, "-")
	if first, err = parsePort(low); err != nil || !isRange {
		return first, first, err
	}
	if last, err = parsePort(high); err == nil && last < first {
		err = errorf("range %q ends before it starts", s)
	}
	return first, last, err
}

func parsePort(s string) (uint32, error) {
	n, err := strconv.ParseUint(s, 10, 16)
	if err != nil || n == 0 {
		return 0, errorf("%s", portForm)
	}
	return uint32(n), nil
}

func parseProtocol(s string) (clusterpb.Port_Protocol, error) {
	p, ok := port.ParseProtocol(s)
	if !ok {
		return 0, errorf("protocol %q is not supported: must be tcp, udp or sctp", s)
	}
	return p, nil
}

func parsePortMode(s string) (clusterpb.Port_Mode, error) {
	m, ok := port.ParseMode(s)
	if !ok {
		return 0, errorf("mode %q is not supported: must be ingress or host", s)
	}
	return m, nil
}
