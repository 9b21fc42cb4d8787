package endpoint

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"time"
)

// sshAddr matches [USER@]HOST[:PORT][/PATH]. No part can be interpreted as an option or as shell syntax. This
// matters because ssh passes the path to the remote shell, and passes the user and host to the shell of a
// ProxyCommand. An address may also come from an untrusted context file.
var sshAddr = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(?:(\w[\w.@+-]*)@)?(\w[\w.-]*|\[[[:xdigit:]:.]+\])(?::(\d+))?(/[\w./@+-]*)?$`)
})

// sshArgs returns the arguments for an ssh process that connects its stdin and stdout to a daemon.
func sshArgs(addr string) (args []string, ok bool) {
	parts := sshAddr().FindStringSubmatch(addr)
	if parts == nil {
		return nil, false
	}
	user, host, port, path := parts[1], strings.Trim(parts[2], "[]"), parts[3], strings.TrimSuffix(parts[4], "/")
	// Like scp, disable all forwarding regardless of ssh_config: an attacker may control the host.
	args = []string{"-T", "-a", "-x", "-o", "ClearAllForwardings=yes", "-o", "ConnectTimeout=30", "-o", "ServerAliveInterval=10"}
	if user != "" {
		args = append(args, "-l", user)
	}
	if port != "" {
		args = append(args, "-p", port)
	}
	// Always specify the socket. Otherwise the remote user's current context would apply.
	socket := Endpoint{Unix, cmp.Or(path, DefaultSocket)}
	return append(args, "--", host, "muster", "--host", socket.String(), "system", "dial-stdio"), port == "" || isPort(port)
}

// sshGrace is how long ssh may take to exit on its own once its connection is closed.
const sshGrace = time.Second

// DialSSH runs the system's ssh for the Addr of an ssh endpoint, and returns once the daemon has
// sent its first byte. ctx limits only that wait. The error quotes ssh's stderr.
func DialSSH(ctx context.Context, addr string) (net.Conn, error) {
	args, ok := sshArgs(addr)
	if !ok {
		return nil, errSyntax
	}
	var stderr tailBuffer
	cmd := exec.CommandContext(context.WithoutCancel(ctx), "ssh", args...)
	cmd.Stderr = &stderr
	cmd.WaitDelay = sshGrace // limit the wait, because an ssh ControlMaster process may keep stderr open
	ours, err := startPiped(cmd)
	if err != nil {
		return nil, err
	}
	conn := &sshConn{Conn: ours, in: bufio.NewReader(ours), cmd: cmd}
	stop := context.AfterFunc(ctx, func() {
		// Send a signal, because ssh does not notice the end of its input while it is still connecting.
		_ = cmd.Process.Signal(syscall.SIGTERM)
		conn.Close()
	})
	first, err := conn.in.Peek(1)
	// A first byte of 0 identifies the daemon: an HTTP/2 frame starts with a 24-bit length, and the daemon's first
	// frame is short.
	if stop() && err == nil && first[0] == 0 {
		return conn, nil
	}
	conn.Close()
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case err == nil:
		return nil, errors.New("the remote shell writes to standard output when it starts: silence its start-up files")
	}
	return nil, fmt.Errorf("ssh exited: %s: %s", cmd.ProcessState, strings.TrimSpace(string(stderr)))
}

// startPiped starts cmd and returns a connection to its stdin and stdout. The data passes through a net.Pipe,
// because gRPC needs deadlines and Windows pipes do not support them.
func startPiped(cmd *exec.Cmd) (net.Conn, error) {
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return nil, errors.Join(err, stdin.Close())
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	ours, theirs := net.Pipe()
	go func() {
		defer stdin.Close()
		_, _ = io.Copy(stdin, theirs)
	}()
	go func() {
		defer stdout.Close()
		defer theirs.Close()
		_, _ = io.Copy(theirs, stdout)
	}()
	return ours, nil
}

// sshConn is the input and output of an ssh process.
type sshConn struct {
	net.Conn
	in   *bufio.Reader
	cmd  *exec.Cmd
	wait sync.Once
}

func (c *sshConn) Read(p []byte) (int, error) { return c.in.Read(p) }

// Close also terminates the process.
func (c *sshConn) Close() error {
	err := c.Conn.Close()
	c.wait.Do(func() {
		// SIGTERM lets ssh restore the terminal if it is prompting for a password.
		defer time.AfterFunc(sshGrace, func() { _ = c.cmd.Process.Signal(syscall.SIGTERM) }).Stop()
		defer time.AfterFunc(2*sshGrace, func() { _ = c.cmd.Process.Kill() }).Stop()
		_ = c.cmd.Wait() // DialSSH reports the status if it matters
	})
	return err
}

// tailBuffer keeps the last KiB that is written to it.
type tailBuffer []byte

func (w *tailBuffer) Write(p []byte) (int, error) {
	*w = append(*w, p...)
	*w = (*w)[max(len(*w)-1<<10, 0):]
	return len(p), nil
}
