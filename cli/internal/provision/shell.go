package provision

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/client"
	"github.com/muster/muster/internal/sshconn"
	"github.com/muster/muster/internal/wait"
)

// rootShell starts a root shell that reads commands from its input. The quoting works in every common login shell.
const rootShell = `sh -c 'shell="head -c 1 /dev/zero; exec sh"; [ "$(id -u)" = 0 ] || exec ` +
	sshconn.Sudo + ` env "SSH_CONNECTION=$SSH_CONNECTION" sh -c "$shell"; unset SUDO_UID; eval "$shell"'`

// preamble replaces the settings that differ between accounts. Python, which runs ufw, prefers LANGUAGE to LC_ALL.
const preamble = `export LC_ALL=C PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:$PATH; unset LANGUAGE; umask 022; cd /`

// The limits for a script's output, in bytes, and for the part of it that an error quotes, in lines.
const maxOutput, errorLines = 64 << 10, 5

// interruptDelay is the wait for a cancellation after ssh has exited. Ctrl-C also signals ssh, which may react first.
const interruptDelay = 500 * time.Millisecond

// exitWriteFailed is the shell's exit status if it cannot store an upload. It is EX_IOERR of sysexits.h.
const exitWriteFailed = 74

// shell is a root shell on a host. It runs one command at a time; see DESIGN.md.
type shell struct {
	conn *sshconn.Conn
	// marker precedes the status that ends an exchange.
	marker string
	// lost is set once the daemon's connection has failed.
	lost atomic.Bool
}

func openShell(ctx context.Context, t sshconn.Target, user sshconn.User) (*shell, error) {
	conn, err := sshconn.Start(ctx, t, user, rootShell)
	if err != nil {
		return nil, explainLogin(t, err)
	}
	s := &shell{conn: conn, marker: "muster-" + rand.Text() + ":"}
	if _, _, err := s.exchange(ctx, s.command(preamble+"; "+s.report("0"))); err != nil { // also reads the zero byte
		return nil, err
	}
	return s, nil
}

// explainLogin adds the remedy to the common errors of ssh.
func explainLogin(t sshconn.Target, err error) error {
	switch message := err.Error(); {
	case strings.Contains(message, "IDENTIFICATION HAS CHANGED"), strings.Contains(message, "has changed and you have requested"):
		return fmt.Errorf(`the host key has changed: if the host was reinstalled, remove the old key with "ssh-keygen -R": %w`, err)
	case strings.Contains(message, "Host key verification failed"):
		return fmt.Errorf(`the host key is unknown: verify and accept it with "ssh ssh://%s": %w`, t.Account(), err)
	case strings.Contains(message, "Permission denied ("):
		return fmt.Errorf("the login was rejected: check the user name, and select a key with ssh-add or in ~/.ssh/config: %w", err)
	}
	return err
}

func (*shell) command(line string) io.Reader { return strings.NewReader(line + "\n") }

// report returns the command that ends an exchange with a status.
func (s *shell) report(status string) string { return `echo "` + s.marker + status + `"` }

// exchange sends input, and reads the output up to the next status. It closes the shell if it fails.
func (s *shell) exchange(ctx context.Context, input io.Reader) (output, status string, err error) {
	defer context.AfterFunc(ctx, func() { s.conn.Close() })()
	if _, err := io.Copy(s.conn, input); err != nil && !errors.Is(err, io.ErrClosedPipe) {
		s.conn.Close()
		return "", "", err
	}
	var received []byte
	for chunk := make([]byte, 4<<10); ; {
		n, err := s.conn.Read(chunk)
		if err != nil {
			return "", "", s.lostError(ctx)
		}
		received = append(received[max(len(received)-maxOutput, 0):], chunk[:n]...)
		output, status, _ := strings.Cut(string(received), s.marker)
		if status, _, complete := strings.Cut(status, "\n"); complete {
			return strings.TrimSpace(output), status, nil
		}
	}
}

func (s *shell) lostError(ctx context.Context) error {
	exit := s.conn.ExitError()
	wait.Sleep(ctx, interruptDelay)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return fmt.Errorf("the connection was lost; run the command again to resume: %w", exit)
}

// run runs a script, which stops at its first error, and returns its stdout and stderr. Each argument is passed as
// $1, $2 and so on.
func (s *shell) run(ctx context.Context, script string, args ...string) (string, error) {
	output, status, err := s.exchange(ctx, s.command(fmt.Sprintf("(set -e; set -- %s\n%s\n) </dev/null 2>&1; %s", quote(args...), script, s.report("$?"))))
	if err != nil || status == "0" {
		return output, err
	}
	lines := strings.Split(output, "\n")
	return "", fmt.Errorf("exit status %s: %s", status, strings.Join(lines[max(len(lines)-errorLines, 0):], "; "))
}

// appendFile appends exactly size bytes to a remote file.
func (s *shell) appendFile(ctx context.Context, path string, content io.Reader, size int64) error {
	if size == 0 { // both statuses could arrive in one read, and the second would be lost
		return nil
	}
	// The shell exits after a failure, because it would otherwise read the remaining content as commands.
	receive := fmt.Sprintf("%s; command head -c %d >>%s || exit %d; %s", s.report("ready"), size, quote(path), exitWriteFailed, s.report("0"))
	if _, _, err := s.exchange(ctx, s.command(receive)); err != nil {
		return err
	}
	_, _, err := s.exchange(ctx, &exactReader{content, size})
	if err != nil && s.conn.ExitCode() == exitWriteFailed {
		return fmt.Errorf("the host cannot write %s; check its free space, and run the command again to resume: %w", path, s.conn.ExitError())
	}
	return err
}

// dialDaemon replaces the shell with a connection to the daemon.
func (s *shell) dialDaemon(ctx context.Context, program string, t sshconn.Target) (*grpc.ClientConn, error) {
	defer context.AfterFunc(ctx, func() { s.conn.Close() })()
	t.Sudo = false
	_, _ = io.Copy(s.conn, s.command("exec "+quote(program)+" "+quote(t.DaemonCommand()[1:]...))) // AwaitZero returns the cause of a failure
	if err := s.conn.AwaitZero(); err != nil {
		return nil, fmt.Errorf("connect to the daemon: %w", errors.Join(ctx.Err(), err))
	}
	var used atomic.Bool
	conn, err := client.NewConn(func(context.Context) (net.Conn, error) {
		if used.Swap(true) {
			return nil, net.ErrClosed
		}
		return watchedConn{s.conn, &s.lost}, nil
	})
	if err == nil {
		conn.Connect()
	}
	return conn, err
}

// watchedConn records that a connection has failed.
type watchedConn struct {
	net.Conn
	failed *atomic.Bool
}

func (c watchedConn) Read(p []byte) (int, error)  { return c.record(c.Conn.Read(p)) }
func (c watchedConn) Write(p []byte) (int, error) { return c.record(c.Conn.Write(p)) }

func (c watchedConn) record(n int, err error) (int, error) {
	if err != nil {
		c.failed.Store(true)
	}
	return n, err
}

// exactReader reads a fixed number of bytes, and fails if there are fewer.
type exactReader struct {
	from io.Reader
	left int64
}

func (r *exactReader) Read(p []byte) (int, error) {
	if r.left == 0 {
		return 0, io.EOF
	}
	n, err := r.from.Read(p[:min(int64(len(p)), r.left)])
	if r.left -= int64(n); errors.Is(err, io.EOF) && r.left > 0 {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

// quote returns words that the shell does not interpret.
func quote(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	}
	return strings.Join(quoted, " ")
}
