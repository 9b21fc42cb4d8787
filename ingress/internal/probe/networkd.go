package probe

import (
	"io/fs"
	"syscall"
	"time"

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
	var unread string
	for _, dir := range []string{"etc", "run", "usr/local/lib", "usr/lib"} {
		dropIns, _ := fs.Glob(root, dir+"/systemd/networkd.conf.d/*.conf") // the pattern is valid
		for _, name := range append(dropIns, dir+"/systemd/networkd.conf") {
			text, _ := fs.ReadFile(root, name) // a missing file has no settings
			if !keepsForeignRules().Match(text) {
				continue
			}
			if !changedSinceStart(root, name) {
				return nil
			}
			unread = name
		}
	}
	if unread != "" {
		return []Finding{{
			Text: "muster's routing rules were deleted, probably by systemd-networkd, which has not been restarted since /" + unread +
				" was written: connections through other nodes fail until muster restores the rules",
			Commands: []string{"systemctl restart systemd-networkd"},
		}}
	}
	return []Finding{{
		Text: "muster's routing rules were deleted, and systemd-networkd deletes them whenever it restarts or reconfigures a device: " +
			"connections through other nodes fail until muster restores the rules; set ManageForeignRoutingPolicyRules=no and ManageForeignRoutes=no in networkd.conf",
		Commands: []string{`mkdir -p /etc/systemd/networkd.conf.d && printf '[Network]\nManageForeignRoutingPolicyRules=no\nManageForeignRoutes=no\n' ` +
			`>/etc/systemd/networkd.conf.d/60-muster.conf && systemctl restart systemd-networkd`},
	}}
}

// changedSinceStart reports whether a file was written after systemd-networkd started, which is the only time that it
// reads its settings. It uses the change time, because a package sets the modification time to that of its build.
func changedSinceStart(root fs.FS, name string) bool {
	started, errStarted := fs.Lstat(root, "run/systemd/units/invocation:systemd-networkd.service")
	file, errFile := fs.Stat(root, name)
	if errStarted != nil || errFile != nil {
		return false
	}
	stat, ok := file.Sys().(*syscall.Stat_t)
	return ok && time.Unix(stat.Ctim.Unix()).After(started.ModTime())
}
