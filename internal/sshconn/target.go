// Package sshconn runs the system's ssh and uses the remote command's standard streams as a connection.
package sshconn

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/muster/muster/internal/lazyregexp"
)

// DefaultSocket is where a daemon listens for local clients.
const DefaultSocket = "/run/muster/muster.sock"

// NodeLabel stores a node's SSH account, as [USER/]HOST[:PORT]. A label's value cannot contain @.
const NodeLabel = "muster.ssh"

// ParseLabel parses a value of [NodeLabel].
func ParseLabel(value string) (Target, bool) { return Parse(strings.ReplaceAll(value, "/", "@")) }

// Label returns the account as a value of [NodeLabel].
func (t Target) Label() string { return strings.ReplaceAll(t.Account(), "@", "/") }

// addrPattern matches [USER@]HOST[:PORT][/PATH][?sudo]. No part can be interpreted as an option or as shell syntax. This
// matters because ssh passes the path to the remote shell, and passes the user and host to the shell of a
// ProxyCommand. An address may also come from an untrusted context file.
var addrPattern = lazyregexp.New(`^(?:(\w[\w.@+-]*)@)?(\w[\w.-]*|\[[[:xdigit:]:.]+\])(?::(\d+))?(/[\w./@+-]*)?(\?sudo)?$`)

// Target is an account on a host. Empty fields take their values from ssh's configuration.
type Target struct {
	User, Host, Port string
	// Socket is the path of the daemon's socket, if it is not DefaultSocket.
	Socket string
	// Sudo is true if the account needs sudo to open the socket.
	Sudo bool
	// HasFallback shortens the connect timeout, because the caller can try another host.
	HasFallback bool

	// control is the socket of a shared connection, or "".
	control string
}

// Parse parses [USER@]HOST[:PORT][/PATH][?sudo], and reports whether it is valid.
func Parse(addr string) (t Target, ok bool) {
	parts := addrPattern().FindStringSubmatch(addr)
	if parts == nil {
		return t, false
	}
	t = Target{User: parts[1], Host: strings.Trim(parts[2], "[]"), Port: parts[3], Socket: strings.TrimSuffix(parts[4], "/"), Sudo: parts[5] != ""}
	port, err := strconv.ParseUint(cmp.Or(t.Port, "22"), 10, 16)
	return t, err == nil && port > 0
}

// Account returns [USER@]HOST[:PORT].
func (t Target) Account() string {
	s := t.Host
	if strings.Contains(s, ":") {
		s = "[" + s + "]"
	}
	if t.User != "" {
		s = t.User + "@" + s
	}
	if t.Port != "" {
		s += ":" + t.Port
	}
	return s
}

// String is the inverse of [Parse].
func (t Target) String() string {
	if t.Sudo {
		return t.Account() + t.Socket + "?sudo"
	}
	return t.Account() + t.Socket
}

// Args returns ssh's arguments for a remote command.
func (t Target) Args(command ...string) []string {
	timeout := "ConnectTimeout=30"
	if t.HasFallback {
		timeout = "ConnectTimeout=5"
	}
	// Like scp, disable all forwarding regardless of ssh_config: an attacker may control the host. Also override the
	// terminal and the command that ssh_config may have for interactive logins.
	args := []string{
		"-T", "-a", "-x", "-o", "ClearAllForwardings=yes", "-o", "RemoteCommand=none", "-o", timeout, "-o", "ServerAliveInterval=10",
	}
	if t.control != "" {
		// With this idle time, fewer than the six logins in 30 s occur that "ufw limit" rejects.
		args = append(args, "-S", t.control, "-o", "ControlMaster=auto", "-o", "ControlPersist=10")
	}
	if t.User != "" {
		args = append(args, "-l", t.User)
	}
	if t.Port != "" {
		args = append(args, "-p", t.Port)
	}
	return append(append(args, "--", t.Host), command...)
}

// DaemonCommand returns the remote command that connects its standard streams to the daemon.
func (t Target) DaemonCommand() []string {
	// Always specify the socket. Otherwise the remote user's current context would apply.
	command := []string{"muster", "--host", "unix://" + cmp.Or(t.Socket, DefaultSocket), "system", "dial-stdio"}
	if !t.Sudo {
		return command
	}
	// On RHEL, sudo's own PATH omits /usr/local/bin.
	return append(strings.Fields(Sudo+" env PATH=/usr/local/bin:/usr/bin"), command...)
}
