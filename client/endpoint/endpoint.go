// Package endpoint parses daemon addresses and connects to daemons over ssh.
package endpoint

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/muster/muster/internal/sshconn"
)

// The endpoint schemes. The first two are also network names in package net.
const (
	Unix = "unix"
	TCP  = "tcp"
	SSH  = "ssh"
)

const (
	// DefaultSocket is where a daemon listens for local clients.
	DefaultSocket = sshconn.DefaultSocket
	// controlPort is the default port of a tcp endpoint.
	controlPort = "2377"
)

var errSyntax = errors.New("must be unix:///PATH, tcp://HOST[:PORT] or ssh://[USER@]HOST[:PORT][/PATH][?sudo]")

// Endpoint is where a daemon listens. It is a [net.Addr].
type Endpoint struct {
	Scheme string
	// Addr is the part after "://". For tcp it always has a port.
	Addr string
}

// Parse parses an endpoint. The error lists the allowed forms and does not repeat s.
func Parse(s string) (Endpoint, error) {
	scheme, addr, _ := strings.Cut(s, "://")
	ok := false
	switch scheme {
	case Unix:
		ok = strings.HasPrefix(addr, "/")
	case TCP:
		addr, ok = withPort(addr)
	case SSH:
		_, ok = sshconn.Parse(addr)
	}
	if !ok {
		return Endpoint{}, errSyntax
	}
	return Endpoint{scheme, addr}, nil
}

// withPort returns HOST:PORT for HOST or HOST:PORT; an IPv6 address with a
// port is in brackets.
func withPort(s string) (string, bool) {
	host, port, err := net.SplitHostPort(s)
	if err != nil {
		host, port = strings.Trim(s, "[]"), controlPort
		if strings.Contains(host, ":") && net.ParseIP(host) == nil {
			return "", false
		}
	}
	if host == "" || strings.ContainsAny(host, "/ []") || !isPort(port) {
		return "", false
	}
	return net.JoinHostPort(host, port), true
}

func isPort(s string) bool {
	n, err := strconv.ParseUint(s, 10, 16)
	return err == nil && n > 0
}

// Network returns the scheme.
func (e Endpoint) Network() string { return e.Scheme }

// String returns the endpoint as SCHEME://ADDR.
func (e Endpoint) String() string { return e.Scheme + "://" + e.Addr }

// MarshalText implements [encoding.TextMarshaler].
func (e Endpoint) MarshalText() ([]byte, error) { return []byte(e.String()), nil }

// UnmarshalText implements [encoding.TextUnmarshaler].
func (e *Endpoint) UnmarshalText(s []byte) (err error) {
	if *e, err = Parse(string(s)); err != nil {
		return fmt.Errorf("host %.100q: %w", s, err)
	}
	return nil
}
