package sshconn

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/text"
)

const (
	// Sudo is the prefix for a remote command whose password prompt [Start] responds to. sudo prints %% as %. The
	// escape keeps the prompt out of ssh's debug log, which has the command and shares stderr with sudo.
	Sudo       = "sudo -S -p muster-sudo%%password:"
	sudoPrompt = "muster-sudo%password:"

	// grace is how long ssh may take to exit on its own once its connection is closed.
	grace = time.Second
	// instructionDelay is how long a login may take before ssh's messages are checked for instructions.
	instructionDelay = 2 * time.Second
)

// loginAs matches the message that cloud-init prints in place of a disabled root login.
var loginAs = lazyregexp.New(`^Please login as the user "([\w.-]+)"`)

// debugLine matches a line of ssh's debug log.
var debugLine = lazyregexp.New(`(?m)^debug\d: .*\n`)

// PasswordFunc returns the sudo password of an account, [USER@]HOST[:PORT].
type PasswordFunc func(ctx context.Context, account string) (string, error)

// User is the user's side of a login. Both fields may be nil.
type User struct {
	// Password is called only if sudo prompts.
	Password PasswordFunc
	// Show is called with each line of ssh's messages, in printable form, if the login waits and they have a URL. A server
	// may require a confirmation in a browser.
	Show func(line string)
}

// Conn is the input and output of an ssh process.
type Conn struct {
	net.Conn
	in     *bufio.Reader
	cmd    *exec.Cmd
	stderr stderr
	wait   sync.Once
}

// Dial connects to the target's daemon; see [Start].
func Dial(ctx context.Context, t Target, user User) (net.Conn, error) {
	t.control = controlPath(ctx, t, runtimeDir())
	conn, err := Start(ctx, t, user, t.DaemonCommand()...)
	if err != nil {
		return nil, err
	}
	return conn, nil
}

// Start runs a remote command, and returns once that command has written a zero byte, which is left unread. A daemon
// starts with that byte: an HTTP/2 frame starts with a 24-bit length, and the daemon's first frame is short. ctx limits
// only that wait.
func Start(ctx context.Context, t Target, user User, command ...string) (*Conn, error) {
	c := &Conn{cmd: exec.CommandContext(context.WithoutCancel(ctx), "ssh", t.Args(command...)...)}
	c.stderr.prompts = make(chan struct{}, 1)
	c.cmd.Stderr = &c.stderr
	c.cmd.WaitDelay = grace // limit the wait, because an ssh ControlMaster process may keep stderr open
	var err error
	if c.Conn, err = startPiped(c.cmd); err != nil {
		return nil, err
	}
	c.in = bufio.NewReader(c.Conn)
	stop := context.AfterFunc(ctx, func() {
		// Send a signal, because ssh does not notice the end of its input while it is still connecting.
		_ = c.cmd.Process.Signal(syscall.SIGTERM)
		c.Close()
	})
	err = c.logIn(ctx, t, user)
	if stop() && err == nil {
		return c, nil
	}
	c.Close()
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return nil, err
}

// logIn waits for the command's first byte. It sends the password only after a prompt, because the command would
// otherwise receive it as input.
func (c *Conn) logIn(ctx context.Context, t Target, user User) error {
	started := make(chan error, 1)
	go func() { started <- c.AwaitZero() }()
	for sent, show := false, user.Show; ; {
		select {
		case err := <-started:
			return err
		case <-time.After(instructionDelay):
			if messages := c.stderr.String(); show != nil && strings.Contains(messages, "https://") {
				for line := range strings.Lines(messages) {
					show(text.Printable(t.Account() + ": " + strings.TrimSpace(line)))
				}
				show = nil
			}
			continue
		case <-c.stderr.prompts:
		}
		switch {
		case sent:
			return errors.New("sudo rejected the password")
		case user.Password == nil:
			return errors.New("sudo requires a password")
		}
		secret, err := user.Password(ctx, t.Account())
		if err != nil {
			return err
		}
		if strings.ContainsAny(secret, "\r\n") {
			return errors.New("the sudo password contains a line break")
		}
		_, _ = io.WriteString(c, secret+"\n") // if ssh has exited, AwaitZero returns the cause
		sent = true
	}
}

// AwaitZero waits until output is available, and checks that it starts with a zero byte.
func (c *Conn) AwaitZero() error {
	first, err := c.in.Peek(1)
	switch {
	case err != nil:
		return c.ExitError()
	case first[0] != 0:
		output, _ := c.in.Peek(c.in.Buffered())
		output, _, _ = bytes.Cut(output, []byte{0})
		if user := loginAs().FindSubmatch(output); user != nil {
			return fmt.Errorf("the host does not allow logins to this account: log in as %s", user[1])
		}
		return fmt.Errorf("the remote shell writes %s to standard output when it starts: silence its start-up files", text.Quote(string(bytes.TrimSpace(output))))
	}
	return nil
}

// ExitError closes the connection, and returns an error with ssh's exit status and the end of its stderr.
func (c *Conn) ExitError() error {
	c.Close()
	return fmt.Errorf("ssh exited: %s: %s", c.cmd.ProcessState, &c.stderr)
}

// ExitCode closes the connection, and returns the remote command's exit status. It is 255 if ssh itself has failed, and
// -1 after a signal.
func (c *Conn) ExitCode() int {
	c.Close()
	return c.cmd.ProcessState.ExitCode()
}

// Read reads the command's output.
func (c *Conn) Read(p []byte) (int, error) { return c.in.Read(p) }

// Close also terminates the process.
func (c *Conn) Close() error {
	err := c.Conn.Close()
	c.wait.Do(func() {
		// SIGTERM lets ssh restore the terminal if it is prompting for a password.
		defer time.AfterFunc(grace, func() { _ = c.cmd.Process.Signal(syscall.SIGTERM) }).Stop()
		defer time.AfterFunc(2*grace, func() { _ = c.cmd.Process.Kill() }).Stop()
		_ = c.cmd.Wait() // ExitError reports the status if it matters
	})
	return err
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

// stderr keeps the last KiB that is written to it, apart from the debug log, and signals each of sudo's password prompts.
type stderr struct {
	prompts chan struct{}

	mu   sync.Mutex
	tail []byte
}

func (w *stderr) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return string(bytes.TrimSpace(w.tail))
}

func (w *stderr) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	before, after, prompted := bytes.Cut(append(w.tail, p...), []byte(sudoPrompt))
	w.tail = debugLine().ReplaceAll(append(before, after...), nil)
	w.tail = w.tail[max(len(w.tail)-1<<10, 0):]
	if prompted {
		select {
		case w.prompts <- struct{}{}:
		default:
		}
	}
	return len(p), nil
}
