package command

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/term"
	"google.golang.org/grpc"

	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// Env is the environment that a command runs in. Tests build their own.
type Env struct {
	In       io.Reader
	Out, Err io.Writer
	// Width is the number of columns if Out is a terminal, and 0 otherwise.
	Width int
	// Screen returns the size of the terminal behind Err, where progress is redrawn in place. It is
	// nil if Err is not a terminal or cannot be redrawn. Progress is never written to Out, which
	// scripts read.
	Screen func() (columns, rows int)

	// Notify relays the process's signals to c until stop is called. It is nil if the command does
	// not run in its own process.
	Notify func(c chan<- os.Signal, signals ...os.Signal) (stop func())

	// LookupEnv reads a variable of the process's environment.
	LookupEnv func(string) (string, bool)
	// Environ holds all environment variables, as NAME=VALUE.
	Environ []string
	// Dir is the base for relative paths of compose files and backups. Empty means the process's
	// working directory.
	Dir string
	// Now is the clock used to compute ages.
	Now func() time.Time
	// Version is the version of this binary.
	Version string

	// Patience is the timeout for the daemon to respond on a new connection. Zero means 5 s, or a minute for ssh.
	Patience time.Duration

	// Control, Images and Local dial on first use. Control is the connection to the managers' API; see Client for typed
	// clients. Images manages the images of the connected node. Local requires a daemon's socket and is not available
	// with a tcp host.
	Control func() (grpc.ClientConnInterface, error)
	Images  func() (controlpb.ImageServiceClient, error)
	Local   func() (nodepb.LocalServiceClient, error)

	// Dial connects to a daemon's socket or port. If nil, the host's network is used.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)

	// Host and Context hold the --host and --context flags; see [Env.Selected].
	Host, Context string
	// Identity is the directory that holds the node certificate. The client presents this certificate if Host is a tcp
	// address. Empty means client.DefaultIdentity.
	Identity string

	// dialContext is set by CancelDialWith.
	dialContext func() context.Context
	// sudoPassword is nil unless the command runs in its own process.
	sudoPassword func(ctx context.Context, account string) (string, error)
}

// Warn prints a warning about a nonfatal problem.
func (e *Env) Warn(text string) { fmt.Fprintf(e.Err, "muster: warning: %s\n", text) }

// AtTerminal reports whether In is a terminal, so that the user can be prompted.
func (e *Env) AtTerminal() bool {
	f, ok := e.In.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// Agreed lists the objects that a command affects and prompts for confirmation. It reports whether
// the user answered yes.
func (e *Env) Agreed(ctx context.Context, action string, names []string, question string) bool {
	fmt.Fprintln(e.Err, action)
	for _, name := range names {
		fmt.Fprintf(e.Err, "  %s\n", Printable(name))
	}
	return e.Confirmed(ctx, question)
}

// Confirmed prompts for confirmation and reports whether the user answered yes. An interrupt, which
// cancels ctx, counts as no.
func (e *Env) Confirmed(ctx context.Context, question string) bool {
	fmt.Fprintf(e.Err, "%s [y/N] ", question)
	typed := make(chan string, 1)
	go func() { // a terminal read cannot be canceled
		answer, _ := bufio.NewReader(e.In).ReadString('\n') // on error, use the partial input
		typed <- answer
	}()
	select {
	case <-ctx.Done():
		fmt.Fprintln(e.Err)
		return false
	case answer := <-typed:
		return slices.Contains([]string{"y", "yes"}, strings.ToLower(strings.TrimSpace(answer)))
	}
}

// fallbackWidth is the width assumed for a terminal that reports no size, such as a serial console.
const fallbackWidth = 80

// NewEnv returns the environment of a process with the given streams. Call closeConn when the
// command is done.
func NewEnv(in io.Reader, out, err *os.File, version string) (env *Env, closeConn func() error) {
	env = &Env{In: in, Out: out, Err: err, LookupEnv: os.LookupEnv, Environ: os.Environ(), Now: time.Now, Version: version}
	if fd := int(out.Fd()); term.IsTerminal(fd) {
		enableANSI(env, out)
		columns, _, _ := term.GetSize(fd)
		env.Width = cmp.Or(max(columns, 0), fallbackWidth)
	}
	if fd := int(err.Fd()); term.IsTerminal(fd) && enableANSI(env, err) {
		env.Screen = func() (columns, rows int) {
			columns, rows, _ = term.GetSize(fd) // 0 if the size is unknown
			return columns, rows
		}
	}
	env.sudoPassword = (&sudoPasswords{env: env, visible: term.IsTerminal(int(err.Fd())), terminal: "/dev/tty"}).get
	lazy := &lazyConn{env: env}
	env.Control = lazy.dialControl
	env.Images = func() (controlpb.ImageServiceClient, error) {
		conn, err := lazy.dial()
		return controlpb.NewImageServiceClient(conn), err
	}
	env.Local = func() (nodepb.LocalServiceClient, error) {
		conn, err := lazy.dialLocal()
		return nodepb.NewLocalServiceClient(conn), err
	}
	return env, lazy.close
}

// supportsRedraw reports whether a terminal type supports cursor movement.
func supportsRedraw(kind string) bool { return kind != "" && kind != "dumb" }

// Client returns a function that connects to the managers and creates a typed gRPC client by calling the
// newClient argument.
func Client[C any](env *Env, newClient func(grpc.ClientConnInterface) C) (connect func() (C, error)) {
	return func() (client C, err error) {
		conn, err := env.Control()
		if err != nil {
			return client, err
		}
		return newClient(conn), nil
	}
}

// Getenv returns a variable of the environment, or "".
func (e *Env) Getenv(name string) string {
	if e.LookupEnv == nil {
		return ""
	}
	v, _ := e.LookupEnv(name)
	return v
}
