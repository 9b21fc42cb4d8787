// Package dashboard implements "muster dashboard", which opens the dashboard of the local daemon or
// serves one on loopback. The server is in gateway/dashboard.
package dashboard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"html/template"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"

	"github.com/containerd/errdefs"
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/gateway/dashboard"
	"github.com/muster/muster/gateway/dashboard/session"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// defaultAddr has a fixed port, so that a page's URL can be shared with a colleague who runs the same
// command.
const defaultAddr = "127.0.0.1:2378"

type options struct {
	role   session.Role
	listen netip.AddrPort
	noOpen bool
}

// NewCommand returns "muster dashboard".
func NewCommand(env *command.Env) *cobra.Command {
	opts := options{role: session.Admin}
	cmd := &cobra.Command{
		Use:   "dashboard [OPTIONS]",
		Short: "Open the web dashboard",
		Long: "Print a one-time sign-in link for the web dashboard, and open it in a browser.\n\n" +
			"The session has your own permissions, limited by --role.\n\n" +
			"If the local daemon runs with --dashboard-addr, the link points to that address. " +
			"Otherwise, or with --listen, this command serves the dashboard until it is interrupted.",
		Args: command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return run(cmd.Context(), env, opts) },
	}
	set := cmd.Flags()
	role := flags.Kind[session.Role]{Name: "string", Parse: session.ParseRole}
	flags.Default(flags.Var(set, "role", "", "highest role that the sign-in link grants: viewer, operator or admin", role, flags.Into(&opts.role)), opts.role.String())
	loopback := flags.Kind[netip.AddrPort]{Name: "address", Parse: parseLoopback}
	flags.Default(flags.Var(set, "listen", "", "loopback address to serve on; port 0 selects a free port", loopback, flags.Into(&opts.listen)), defaultAddr)
	flags.On(set, &opts.noOpen, "no-open", "", "do not open a browser")
	command.CompleteFlag(cmd, "role", session.Roles()...)
	return cmd
}

func parseLoopback(s string) (netip.AddrPort, error) {
	addr, err := netip.ParseAddrPort(s)
	if err != nil || !addr.Addr().IsLoopback() {
		return addr, errors.New("must be a loopback address such as " + defaultAddr + "; to serve other hosts, set the daemon option --dashboard-addr")
	}
	return addr, nil
}

func run(ctx context.Context, env *command.Env, opts options) error {
	if _, err := env.Control(); err != nil {
		return err
	}
	// Prefer the local daemon's dashboard. An error from env.Local is ignored, because there is no local daemon with
	// --host tcp://.
	if local, err := env.Local(); err == nil && !opts.listen.IsValid() {
		link, err := local.CreateDashboardLink(ctx, &nodepb.CreateDashboardLinkRequest{Role: opts.role.String()})
		if err == nil {
			showLink(ctx, env, link, "as "+opts.role.String(), opts)
		}
		if !errdefs.IsFailedPrecondition(err) {
			return err
		}
	}
	return serveLocally(ctx, env, opts)
}

func serveLocally(ctx context.Context, env *command.Env, opts options) error {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", cmp.Or(opts.listen, netip.MustParseAddrPort(defaultAddr)).String())
	if err != nil {
		return fmt.Errorf("%w; choose another address with --listen", err)
	}
	defer l.Close()
	identity, err := describeIdentity(ctx, env, opts.role)
	if err != nil {
		return err
	}
	server, err := dashboard.New(dashboard.Config{
		Addr: netip.MustParseAddrPort(l.Addr().String()), Connect: env.Control, Context: contextName(env), Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return err
	}
	showLink(ctx, env, server.Link(opts.role, ""), identity, opts)
	fmt.Fprintln(env.Err, "Serving the dashboard; press Ctrl-C to stop.")
	return server.Serve(ctx, l)
}

// showLink prints a link. Unless --no-open is set, it also opens the link if the output is a terminal and there is a
// desktop or a $BROWSER.
func showLink(ctx context.Context, env *command.Env, link *nodepb.CreateDashboardLinkResponse, identity string, opts options) {
	fmt.Fprintln(env.Out, link.GetUrl())
	fmt.Fprintf(env.Err, "The link signs in %s, can be used once, and expires in %.0f minutes.\n", identity, session.TokenLifetime.Minutes())
	if link.GetFingerprint() != "" {
		fmt.Fprintf(env.Err, "The certificate is self-signed; its SHA-256 fingerprint is %s.\n", link.GetFingerprint())
	}
	program := cmp.Or(env.Getenv("BROWSER"), desktopOpener(env))
	if opts.noOpen || env.Width == 0 || program == "" {
		return
	}
	if err := openBrowser(ctx, program, link.GetUrl()); err != nil {
		env.Warn("cannot start a browser: " + err.Error())
	}
}

// desktopOpener returns the program that opens a file in its default application, or "".
func desktopOpener(env *command.Env) string {
	switch {
	case runtime.GOOS == "darwin":
		return "open"
	case runtime.GOOS == "windows":
		return "explorer"
	case env.Getenv("DISPLAY")+env.Getenv("WAYLAND_DISPLAY") != "":
		return "xdg-open"
	}
	return ""
}

func openBrowser(ctx context.Context, program, link string) error {
	file, err := writeRedirect(link)
	if err != nil {
		return err
	}
	// The browser must outlive this command and not receive its Ctrl-C.
	opener := exec.CommandContext(context.WithoutCancel(ctx), program, file)
	opener.SysProcAttr = detached()
	if err := opener.Start(); err != nil {
		return err
	}
	go func() { _ = opener.Wait() }() // a failure is harmless, because the link is also printed
	return nil
}

// writeRedirect writes a private file that redirects to the link. If the link were passed as a browser argument, every
// user on the host could read and use the link.
func writeRedirect(link string) (file string, err error) {
	dir, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	file = filepath.Join(dir, "muster", "dashboard.html")
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return "", err
	}
	return file, os.WriteFile(file, []byte(`<!doctype html><meta http-equiv="refresh" content="0; url=`+template.HTMLEscapeString(link)+`">`), 0o600)
}
