package logdriver

import (
	"cmp"
	"errors"
	"net"
	"net/url"
	"path"
	"strconv"
	"strings"
)

const (
	syslogPort    = "514"
	syslogTLSPort = "6514" // RFC 5425
	fluentdPort   = "24224"
	otlpPath      = "/v1/logs"
	maxSocketPath = 107 // sun_path without its NUL
)

// Address is the address of a log receiver. It contains no credentials.
type Address struct {
	// Network is tcp, udp, unix, unixgram or http.
	Network string
	// Target is HOST:PORT, the path of a socket, or for http a URL.
	Target string
	TLS    bool
}

// String returns the address for messages.
func (a Address) String() string {
	if a.Network == "http" {
		return a.Target
	}
	return a.Network + "://" + a.Target
}

func parseSyslogAddress(s string) (a Address, err error) {
	ok := false
	switch scheme, rest, _ := strings.Cut(s, "://"); scheme {
	case "udp", "tcp":
		a, ok = hostAddress(scheme, rest, syslogPort)
	case "tcp+tls":
		a, ok = hostAddress("tcp", rest, syslogTLSPort)
		a.TLS = true
	case "unix", "unixgram":
		a, ok = socketAddress(scheme, rest)
	}
	if !ok {
		return a, errors.New("use udp://, tcp:// or tcp+tls://HOST[:PORT], unix:///PATH or unixgram:///PATH")
	}
	return a, nil
}

func parseFluentdAddress(s string) (a Address, err error) {
	if !strings.Contains(s, "://") {
		s = "tcp://" + s
	}
	ok := false
	switch scheme, rest, _ := strings.Cut(s, "://"); scheme {
	case "tcp", "tls":
		a, ok = hostAddress("tcp", rest, fluentdPort)
		a.TLS = scheme == "tls"
	case "unix":
		a, ok = socketAddress(scheme, rest)
	}
	if !ok {
		return a, errors.New("use HOST[:PORT], tcp:// or tls://HOST[:PORT], or unix:///PATH")
	}
	return a, nil
}

// parseEndpoint parses a base URL, as in OTEL_EXPORTER_OTLP_ENDPOINT, or a full URL.
func parseEndpoint(s string) (Address, error) {
	u, err := url.Parse(s)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || !validHost(u) || strings.ContainsAny(s, "@?#") {
		return Address{}, errors.New("use http:// or https://HOST[:PORT][/PATH]; credentials belong in " + headersOption)
	}
	u.Path = strings.TrimSuffix(strings.TrimRight(u.Path, "/"), otlpPath) + otlpPath
	return Address{Network: "http", Target: u.String(), TLS: u.Scheme == "https"}, nil
}

func hostAddress(network, host, defaultPort string) (a Address, ok bool) {
	u, err := url.Parse("//" + host)
	if err != nil || u.Host != host || !validHost(u) {
		return a, false
	}
	return Address{Network: network, Target: net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), defaultPort))}, true
}

func socketAddress(network, name string) (a Address, ok bool) {
	return Address{Network: network, Target: name}, path.IsAbs(name) && len(name) <= maxSocketPath
}

func validHost(u *url.URL) bool {
	port, err := strconv.ParseUint(u.Port(), 10, 16)
	return u.Hostname() != "" && (u.Port() == "" || err == nil && port > 0)
}
