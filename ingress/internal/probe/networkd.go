package probe

import (
	"io/fs"
	"slices"

	"github.com/muster/muster/internal/lazyregexp"
)

var keepsForeignRules = lazyregexp.New(`(?im)^\s*ManageForeignRoutingPolicyRules\s*=\s*(no|false|off|0)\s*$`)

// Networkd returns a finding if systemd-networkd is running with its default setting, which deletes foreign routing
// rules. root is the host's root directory. Call Networkd only after rules were deleted. The finding is an inference,
// because the kernel does not report which process deleted a rule.
func Networkd(root fs.FS) []Finding {
	if _, err := fs.Stat(root, "run/systemd/netif/state"); err != nil {
		return nil
	}
	for _, dir := range []string{"etc", "run", "usr/local/lib", "usr/lib"} {
		dropIns, _ := fs.Glob(root, dir+"/systemd/networkd.conf.d/*.conf") // the pattern is valid
		if slices.ContainsFunc(append(dropIns, dir+"/systemd/networkd.conf"), func(name string) bool {
			text, _ := fs.ReadFile(root, name) // a missing file has no settings
			return keepsForeignRules().Match(text)
		}) {
			return nil
		}
	}
	return []Finding{{
		Text: "muster's routing rules were deleted, and systemd-networkd deletes them whenever it restarts or reconfigures a device: " +
			"connections through other nodes fail until muster restores the rules; set ManageForeignRoutingPolicyRules=no and ManageForeignRoutes=no in networkd.conf",
		Commands: []string{`mkdir -p /etc/systemd/networkd.conf.d && printf '[Network]\nManageForeignRoutingPolicyRules=no\nManageForeignRoutes=no\n' ` +
			`>/etc/systemd/networkd.conf.d/60-muster.conf && systemctl restart systemd-networkd`},
	}}
}
