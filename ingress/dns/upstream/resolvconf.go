package upstream

import (
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// recheckInterval is the maximum age of the cached list of the node's servers.
const recheckInterval = time.Second

// The host's resolv.conf, and the list of systemd-resolved's upstream servers.
const hostResolv, hostResolved = "/etc/resolv.conf", "/run/systemd/resolve/resolv.conf"

// HostServers returns the host's name servers, including those behind systemd-resolved's stub.
func HostServers() []netip.AddrPort {
	return parse(content(hostResolv) + "\n" + content(hostResolved))
}

// resolvConf caches the node's servers.
type resolvConf struct {
	path, resolved string

	mu        sync.Mutex
	checkedAt time.Time
	stamps    [2]stamp
	known     []netip.AddrPort
}

// stamp identifies a version of a file.
type stamp struct {
	size    int64
	changed time.Time
}

// servers returns the node's servers. It checks the files at most once a second, and rereads them
// if they changed.
func (r *resolvConf) servers(now time.Time) []netip.AddrPort {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.known != nil && now.Sub(r.checkedAt) < recheckInterval {
		return r.known
	}
	r.checkedAt = now
	stamps := [2]stamp{stampOf(r.path), stampOf(r.resolved)}
	if r.known == nil || stamps != r.stamps {
		r.stamps = stamps
		r.known = selectServers(content(r.path), content(r.resolved))
	}
	return r.known
}

func stampOf(path string) stamp {
	info, err := os.Stat(path)
	if err != nil {
		return stamp{}
	}
	return stamp{info.Size(), info.ModTime()}
}

func content(path string) string {
	raw, _ := os.ReadFile(path)
	return string(raw)
}

// selectServers returns the servers listed in a resolv.conf. A server on a loopback address is the node's own, and is
// reachable from the node's namespace. That includes systemd-resolved's stub, which applies the node's split DNS and
// DNS over TLS. If conf lists no servers, selectServers uses the argument "resolved", which holds systemd-resolved's
// resolv.conf. If neither file lists a server, selectServers returns Docker's fallback servers.
func selectServers(conf, resolved string) []netip.AddrPort {
	for _, text := range []string{conf, resolved} {
		if servers := parse(text); len(servers) > 0 {
			return servers
		}
	}
	return parse("nameserver 8.8.8.8\nnameserver 8.8.4.4")
}

func parse(conf string) (servers []netip.AddrPort) {
	for line := range strings.Lines(conf) {
		words := strings.Fields(line)
		if len(words) < 2 || words[0] != "nameserver" {
			continue
		}
		addr, err := netip.ParseAddr(words[1])
		if s := netip.AddrPortFrom(addr, 53); err == nil && !slices.Contains(servers, s) {
			servers = append(servers, s)
		}
	}
	return servers
}
