package inside

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/chunk"
	"github.com/muster/muster/internal/wait"
	insidepb "github.com/muster/muster/proto/inside/v1"
)

const (
	// maxConnections limits the connections per local port. Additional connections wait to be accepted.
	maxConnections = 256
	// accessPeriod is how often the user's access is checked. Polling is needed because an idle forwarder has no open
	// stream that would fail when access is revoked.
	accessPeriod = 2 * time.Second
)

func newForwardCommand(env *command.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "port-forward TARGET [[ADDRESS:]LOCAL:]REMOTE...",
		Short: "Forward local TCP ports to a task",
		Long: "Forward local TCP ports to ports of a task, published or not, until interrupted. ADDRESS defaults to " +
			"127.0.0.1. LOCAL defaults to REMOTE; if it is 0 or empty, a free port is chosen. " +
			"TARGET is resolved for each connection, so forwarding continues when a task is replaced.\n\n" + targetHelp,
		Args: command.MinArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			var ports []portPair
			for _, arg := range args[1:] {
				p, err := parsePortPair(arg)
				if err != nil {
					return err
				}
				ports = append(ports, p)
			}
			return (&forwarder{env: env, name: args[0]}).run(cmd.Context(), ports)
		},
	}
}

type portPair struct {
	local  netip.AddrPort
	remote uint16
}

func parsePortPair(arg string) (portPair, error) {
	local, remote := arg, arg
	if before, after, found := strings.CutLast(arg, ":"); found {
		local, remote = before, after
	}
	if local = strings.TrimPrefix(local, "localhost:"); !strings.Contains(local, ":") {
		local = "127.0.0.1:" + local
	}
	if strings.HasSuffix(local, ":") {
		local += "0"
	}
	from, errLocal := netip.ParseAddrPort(local)
	to, errRemote := strconv.ParseUint(remote, 10, 16)
	if cmp.Or(errLocal, errRemote) != nil || to == 0 {
		return portPair{}, command.Misusef("ports %q: use [[ADDRESS:]LOCAL:]REMOTE with TCP ports from 1 to 65535, such as 8080:80 or [::1]:8080:80", arg)
	}
	return portPair{from, uint16(to)}, nil
}

type forwarder struct {
	env     *command.Env
	name    string
	warning sync.Mutex
}

func (f *forwarder) run(ctx context.Context, ports []portPair) error {
	if err := f.checkAccess(ctx); err != nil {
		return err
	}
	var listeners []*net.TCPListener
	for _, p := range ports {
		l, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(p.local))
		if err != nil {
			return err
		}
		defer l.Close()
		listeners = append(listeners, l)
	}
	g, ctx := errgroup.WithContext(ctx)
	for i, l := range listeners {
		fmt.Fprintf(f.env.Out, "Forwarding %s to port %d of %s\n", l.Addr(), ports[i].remote, f.name)
		context.AfterFunc(ctx, func() { _ = l.Close() })
		g.Go(func() error { return f.serve(ctx, l, ports[i].remote) })
	}
	g.Go(func() error { return f.watchAccess(ctx) })
	return g.Wait()
}

// checkAccess returns an error unless the target exists and the user may connect to it.
func (f *forwarder) checkAccess(ctx context.Context) error {
	_, err := findWith(ctx, f.env, &insidepb.FindContainerRequest{Target: f.name, CheckExec: true})
	if errdefs.IsInvalidArgument(err) {
		// Retry without CheckExec, because an older manager rejects that field as unknown.
		_, err = find(ctx, f.env, f.name, anyTask)
	}
	return err
}

// watchAccess returns when the user has lost access. It ignores other errors, because the target may become available
// again.
func (f *forwarder) watchAccess(ctx context.Context) error {
	for wait.Sleep(ctx, accessPeriod) {
		if err := f.checkAccess(ctx); command.IsDenied(err) {
			return err
		}
	}
	return ctx.Err()
}

func (f *forwarder) serve(ctx context.Context, l *net.TCPListener, port uint16) error {
	ctx, cancel := context.WithCancel(ctx)
	var connections errgroup.Group
	connections.SetLimit(maxConnections)
	defer func() {
		cancel()
		_ = connections.Wait()
	}()
	for {
		conn, err := l.AcceptTCP()
		if err != nil {
			return cmp.Or(ctx.Err(), err)
		}
		connections.Go(func() error {
			defer conn.Close()
			defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
			if err := f.forwardConn(ctx, conn, port); err != nil && !errors.Is(err, context.Canceled) {
				_ = conn.SetLinger(0) // reset, so that a truncated response does not look complete
				f.warning.Lock()
				defer f.warning.Unlock()
				f.env.Warn(command.Text(err))
			}
			return nil
		})
	}
}

// forwardConn forwards one connection until both sides have closed it. It returns context.Canceled
// if the local side aborted.
func (f *forwarder) forwardConn(ctx context.Context, conn *net.TCPConn, port uint16) error {
	t, err := find(ctx, f.env, f.name, anyTask)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(t.on(ctx))
	defer cancel()
	stream, err := t.client.ForwardPort(ctx)
	if err != nil {
		return err
	}
	_ = stream.Send(&insidepb.ForwardPortRequest{ContainerId: t.GetContainerId(), Port: uint32(port)}) // Recv reports any error
	go func() {
		task := chunk.Writer(func(data []byte) error { return stream.Send(&insidepb.ForwardPortRequest{Data: data}) })
		if _, err := io.Copy(task, conn); err != nil && !errors.Is(err, io.EOF) {
			cancel()
		}
		_ = stream.CloseSend()
	}()
	for {
		r, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return cmp.Or(ctx.Err(), err)
		case r.GetEof():
			err = conn.CloseWrite()
		default:
			_, err = conn.Write(r.GetData())
		}
		if err != nil {
			return context.Canceled
		}
	}
}
