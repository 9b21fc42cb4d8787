// Package terminal runs a client in a pseudo-terminal, types into it and reads its screen.
package terminal

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/nodes"
)

// Session is a client that runs in a terminal of 100 columns and 30 rows.
type Session struct {
	t      *testing.T
	Cmd    *exec.Cmd
	pty    *os.File
	fd     int
	unread []byte
}

// Open starts a muster command on a node.
func Open(t *testing.T, on *nodes.Node, args ...string) *Session {
	t.Helper()
	return Start(t, func(ctx context.Context) *exec.Cmd { return on.MusterCommand(ctx, args...) })
}

// Start starts any command.
func Start(t *testing.T, command func(context.Context) *exec.Cmd) *Session {
	t.Helper()
	fd, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	c := &Session{t: t, Cmd: command(ctx), pty: os.NewFile(uintptr(fd), "pty"), fd: fd}
	t.Cleanup(func() {
		cancel()
		_ = c.Cmd.Wait()
		c.pty.Close()
	})
	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	c.Must(errors.Join(err, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0)))
	tty, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	c.Must(err)
	defer tty.Close()
	c.Resize(100, 30)
	c.Cmd.Stdin, c.Cmd.Stdout, c.Cmd.Stderr, c.Cmd.Env = tty, tty, tty, append(c.Cmd.Env, "TERM=xterm")
	c.Cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	c.Must(c.Cmd.Start())
	return c
}

// Must stops the test if err is not nil.
func (c *Session) Must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatalf("%v; the terminal shows %q", err, c.unread)
	}
}

// Resize changes the size of the terminal.
func (c *Session) Resize(columns, rows uint16) {
	c.Must(unix.IoctlSetWinsize(c.fd, unix.TIOCSWINSZ, &unix.Winsize{Col: columns, Row: rows}))
}

// Press types keys.
func (c *Session) Press(keys string) {
	_, err := c.pty.WriteString(keys)
	c.Must(err)
}

func (c *Session) read() error {
	buf := make([]byte, 4096)
	n, err := c.pty.Read(buf)
	c.unread = append(c.unread, buf[:n]...)
	return err
}

// Expect waits for output that matches, and returns the pattern's last group.
func (c *Session) Expect(pattern string) string {
	c.t.Helper()
	for re := regexp.MustCompile(pattern); ; c.Must(c.read()) {
		if at := re.FindSubmatchIndex(c.unread); at != nil {
			found := string(c.unread[at[len(at)-2]:at[len(at)-1]])
			c.unread = c.unread[at[1]:]
			return found
		}
	}
}

// Exits waits for the client to exit, and returns its remaining output.
func (c *Session) Exits(status int) string {
	c.t.Helper()
	for err := error(nil); err == nil; {
		err = c.read()
	}
	if err := c.Cmd.Wait(); c.Cmd.ProcessState.ExitCode() != status {
		c.t.Fatalf("%v, want exit status %d; the terminal shows %q", err, status, c.unread)
	}
	return string(c.unread)
}
