package sshconn

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
)

// sharingProbe is a configuration that yields its last two values only if the user's files set neither, because ssh
// uses the first value of a setting. ssh's own output does not distinguish "ControlMaster no" from the default.
const sharingProbe = "Include ~/.ssh/config /etc/ssh/ssh_config\nMatch all\nControlMaster auto\nControlPath /unset\n"

// runtimeDir returns a directory for sockets that the system has created for this user alone, or "".
func runtimeDir() string {
	if dir := os.Getenv("TMPDIR"); runtime.GOOS == "darwin" && strings.HasPrefix(dir, "/var/folders/") {
		return writable(dir)
	}
	if dir := os.Getenv("XDG_RUNTIME_DIR"); dir == fmt.Sprint("/run/user/", os.Geteuid()) {
		return writable(dir)
	}
	return ""
}

// writable returns dir if a file can be created there, and otherwise "". ssh exits if it cannot create its socket.
func writable(dir string) string {
	probe, err := os.MkdirTemp(dir, "muster-")
	if err != nil || os.Remove(probe) != nil {
		return ""
	}
	return dir
}

// controlPath returns the socket in dir through which consecutive commands share one login. Firewalls such as "ufw
// limit" reject frequent logins. It returns "" if dir is "", or if the user has configured connection sharing or a
// proxy. For a shared connection, ssh discards a proxy's errors and login instructions.
func controlPath(ctx context.Context, t Target, dir string) string {
	if dir == "" {
		return ""
	}
	t.HasFallback = false // the connect timeout does not affect an established connection
	settings := func(options ...string) string {
		cmd := exec.CommandContext(ctx, "ssh", append(options, t.Args()...)...)
		cmd.Stdin, cmd.WaitDelay = strings.NewReader(sharingProbe), grace
		out, _ := cmd.Output() // after a failure, the output has no settings
		return string(out)
	}
	effective := settings("-G")
	if !strings.Contains(effective, "\ncontrolmaster false\n") || strings.Contains(effective, "\ncontrolpath ") ||
		strings.Contains(effective, "\nproxyjump ") || strings.Contains(effective, "\nproxycommand ") {
		return ""
	}
	if probed := settings("-G", "-F", "/dev/stdin"); !strings.Contains(probed, "\ncontrolmaster auto\n") || !strings.Contains(probed, "\ncontrolpath /unset\n") {
		return ""
	}
	// Logins are interchangeable only if all their settings and their agent are the same.
	sum := sha256.Sum256([]byte(effective + os.Getenv("SSH_AUTH_SOCK")))
	return fmt.Sprintf("%s/muster-%x", dir, sum[:8])
}
