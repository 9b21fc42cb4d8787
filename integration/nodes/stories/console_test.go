package stories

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

// console is a client that runs in a terminal of 100 columns and 30 rows.
type console struct {
	t      *testing.T
	cmd    *exec.Cmd
	pty    *os.File
	fd     int
	unread []byte
}

func openConsole(t *testing.T, on *nodes.Node, args ...string) *console {
	t.Helper()
	return startConsole(t, func(ctx context.Context) *exec.Cmd { return on.MusterCommand(ctx, args...) })
}

func startConsole(t *testing.T, command func(context.Context) *exec.Cmd) *console {
	t.Helper()
	fd, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	c := &console{t: t, cmd: command(ctx), pty: os.NewFile(uintptr(fd), "pty"), fd: fd}
	t.Cleanup(func() {
		cancel()
		_ = c.cmd.Wait()
		c.pty.Close()
	})
	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	c.must(errors.Join(err, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0)))
	tty, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	c.must(err)
	defer tty.Close()
	c.resize(100, 30)
	c.cmd.Stdin, c.cmd.Stdout, c.cmd.Stderr, c.cmd.Env = tty, tty, tty, append(c.cmd.Env, "TERM=xterm")
	c.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	c.must(c.cmd.Start())
	return c
}

func (c *console) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatalf("%v; the terminal shows %q", err, c.unread)
	}
}

func (c *console) resize(columns, rows uint16) {
	c.must(unix.IoctlSetWinsize(c.fd, unix.TIOCSWINSZ, &unix.Winsize{Col: columns, Row: rows}))
}

func (c *console) press(keys string) {
	_, err := c.pty.WriteString(keys)
	c.must(err)
}

func (c *console) read() error {
	buf := make([]byte, 4096)
	n, err := c.pty.Read(buf)
	c.unread = append(c.unread, buf[:n]...)
	return err
}

// expect waits for output that matches, and returns the pattern's last group.
func (c *console) expect(pattern string) string {
	c.t.Helper()
	for re := regexp.MustCompile(pattern); ; c.must(c.read()) {
		if at := re.FindSubmatchIndex(c.unread); at != nil {
			found := string(c.unread[at[len(at)-2]:at[len(at)-1]])
			c.unread = c.unread[at[1]:]
			return found
		}
	}
}

// exits waits for the client to exit, and returns its remaining output.
func (c *console) exits(status int) string {
	c.t.Helper()
	for err := error(nil); err == nil; {
		err = c.read()
	}
	if err := c.cmd.Wait(); c.cmd.ProcessState.ExitCode() != status {
		c.t.Fatalf("%v, want exit status %d; the terminal shows %q", err, status, c.unread)
	}
	return string(c.unread)
}
