// Package sysctl reads and writes kernel settings below /proc/sys, in the network namespace of the
// calling thread.
package sysctl

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Setting is a sysctl, by its path below /proc/sys, with a value.
type Setting struct {
	Path, Value string
	// AtLeast is true if Value is a minimum, so that an administrator's higher value remains.
	AtLeast bool
}

func (s Setting) String() string {
	if s.AtLeast {
		return fmt.Sprintf("{%s >= %s}", s.Path, s.Value)
	}
	return fmt.Sprintf("{%s %s}", s.Path, s.Value)
}

// IsMetBy reports whether a sysctl with the given value needs no change.
func (s Setting) IsMetBy(value string) bool {
	if !s.AtLeast {
		return value == s.Value
	}
	have, errHave := strconv.Atoi(value)
	want, errWant := strconv.Atoi(s.Value)
	return errHave == nil && errWant == nil && have >= want
}

// Apply writes the setting, but does not lower a value to a minimum.
func (s Setting) Apply() error {
	if s.AtLeast {
		if value, err := Read(s.Path); err == nil && s.IsMetBy(value) {
			return nil
		}
	}
	return Write(s.Path, s.Value)
}

// Read returns the value of a sysctl.
func Read(path string) (string, error) {
	b, err := os.ReadFile(filepath.Join("/proc/sys", path))
	return strings.TrimSpace(string(b)), err
}

// Write sets a sysctl.
func Write(path, value string) error {
	if err := os.WriteFile(filepath.Join("/proc/sys", path), []byte(value), 0o644); err != nil {
		return fmt.Errorf("set sysctl: %w", err)
	}
	return nil
}

// HalfClosedTimeout keeps the address translation of a TCP connection that one side has closed for an hour, as
// kube-proxy does. With the default of 60 s, a client that closes its side after a request would miss a later response.
// The sysctl exists only once a rule has loaded conntrack.
func HalfClosedTimeout() Setting {
	return Setting{Path: "net/netfilter/nf_conntrack_tcp_timeout_close_wait", Value: "3600", AtLeast: true}
}

// RPFilterAll is the reverse-path filter setting for all devices. The kernel uses the higher of this value and
// a device's own value. Note that 2 is looser than 1.
const RPFilterAll = "net/ipv4/conf/all/rp_filter"

// LooseRPFilter returns the rp_filter value that relaxes a device's reverse-path filter. strict specifies whether
// RPFilterAll is 1. If strict is true, the result is 2, which accepts packets from any routable source. Otherwise the
// result is 0, which accepts any source and saves the route lookup.
func LooseRPFilter(strict bool) string {
	if strict {
		return "2"
	}
	return "0"
}

// KeepRouterAdvertisements makes devices keep accepting IPv6 router advertisements, by changing accept_ra from 1 to 2
// on every device. With the default of 1, the kernel ignores router advertisements once forwarding is enabled.
func KeepRouterAdvertisements() error {
	devices, err := os.ReadDir("/proc/sys/net/ipv6/conf")
	if err != nil {
		return fmt.Errorf("list IPv6 devices: %w", err)
	}
	for _, d := range devices {
		path := "net/ipv6/conf/" + d.Name() + "/accept_ra"
		if v, err := Read(path); err != nil || v != "1" || d.Name() == "all" || d.Name() == "lo" {
			continue
		}
		if err := Write(path, "2"); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}
