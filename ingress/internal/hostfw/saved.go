package hostfw

import (
	"bytes"
	"os"

	"github.com/google/nftables"
)

// findSavedRules returns the file of iptables-persistent or iptables-services that has the chain's table, or "".
// cli/internal/provision/iptables.sh looks for the same files.
func (c Chain) findSavedRules() string {
	if c.Table != "filter" || c.Manager != Iptables && c.Manager != Docker {
		return ""
	}
	files := []string{"/etc/iptables/rules.v4", "/etc/sysconfig/iptables"}
	if c.Family == nftables.TableFamilyIPv6 {
		files = []string{"/etc/iptables/rules.v6", "/etc/sysconfig/ip6tables"}
	}
	for _, file := range files {
		saved, _ := os.ReadFile(file) // most hosts have neither file
		if bytes.Contains(append([]byte("\n"), saved...), []byte("\n*filter")) && isHostNamespace() {
			return file
		}
	}
	return ""
}

// isHostNamespace reports whether the calling thread is in the network namespace whose rules the host loads at boot.
func isHostNamespace() bool {
	own, err := os.Readlink("/proc/thread-self/ns/net")
	host, _ := os.Readlink("/proc/1/ns/net")
	return err == nil && own == host
}
