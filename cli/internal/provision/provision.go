// Package provision installs muster on remote hosts over SSH, for "swarm init", "node add" and "swarm upgrade".
// See DESIGN.md.
package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/provision/release"
	"github.com/muster/muster/internal/sshconn"
)

// parallelHosts limits the hosts that run a step concurrently, because uploads share one uplink.
const parallelHosts = 16

// provisioner is one run of a command.
type provisioner struct {
	Options
	env *command.Env
	// release is nil if noRelease has the reason.
	release   *release.Release
	noRelease error
	// keyring has verified the release, which may have updated it since. It is nil if the client has no key.
	keyring *release.Keyring

	// terminal is held for output, and during a login that may prompt.
	terminal sync.Mutex
}

// host is the progress of one host. After its first error, a host takes no part in later steps.
type host struct {
	target sshconn.Target
	shell  *shell
	facts  facts
	// format selects the file to install. It is empty if there is nothing to install.
	format release.Format
	// keyring replaces the host's release key, unless it is nil.
	keyring *release.Keyring
	// files are the verified files to upload.
	files []release.File
	// daemon replaces the shell for the last steps.
	daemon *grpc.ClientConn
	// nodeID is set once the host is known to be in the cluster.
	nodeID     string
	advertised string // the address of an existing member
	err        error
}

func newProvisioner(ctx context.Context, env *command.Env, opts Options) (*provisioner, error) {
	p := &provisioner{Options: opts, env: env}
	if opts.From == "" && opts.key != "" {
		return nil, command.Misusef("--release-key requires --from")
	}
	if opts.From == "" {
		p.release, p.noRelease = ownInstallation(env.Version).Pack()
		return p, nil
	}
	var err error
	if p.release, err = release.Open(ctx, opts.From); err != nil {
		return nil, err
	}
	if err := p.verifyRelease(ctx); err != nil {
		p.release.Close()
		return nil, err
	}
	return p, nil
}

func ownInstallation(version string) release.Installation {
	in := release.Installation{Version: version}
	if runtime.GOOS == "linux" {
		in.Arch = runtime.GOARCH
	}
	in.Program, _ = os.Executable() // Pack reports the missing programs
	// Only Linux returns a path with symlinks resolved.
	if target, err := filepath.EvalSymlinks(in.Program); err == nil {
		in.Program = target
	}
	return in
}

// BuiltForServers reports whether tools/build has installed this client together with programs for servers.
func BuiltForServers(env *command.Env) bool { return ownInstallation(env.Version).HasServerDirs() }

// close closes the hosts' connections and the release.
func (p *provisioner) close(hosts ...*host) {
	var wg sync.WaitGroup
	for _, h := range hosts {
		wg.Go(h.close)
	}
	wg.Wait()
	if p.release != nil {
		p.release.Close()
	}
}

func (h *host) close() {
	if h.daemon != nil {
		h.daemon.Close()
	}
	if h.shell != nil {
		h.shell.conn.Close()
	}
}

// step is one action on one host.
type step func(context.Context, *host) error

// each runs the steps in order on each host that has not failed, and on all hosts concurrently.
func (p *provisioner) each(ctx context.Context, hosts []*host, steps ...step) {
	var g errgroup.Group
	g.SetLimit(parallelHosts)
	for _, h := range working(hosts) {
		g.Go(func() error {
			for _, s := range steps {
				if h.err = cmp.Or(ctx.Err(), h.err); h.err == nil {
					h.err = s(ctx, h)
				}
			}
			if h.err != nil && h.shell != nil && h.shell.lost.Load() {
				h.err = h.shell.lostError(ctx)
			}
			if h.err != nil && ctx.Err() == nil && len(hosts) > 1 {
				p.printf(h, "failed")
			}
			return nil
		})
	}
	_ = g.Wait() // each host has its own error
}

func working(hosts []*host) []*host {
	return slices.DeleteFunc(slices.Clone(hosts), func(h *host) bool { return h.err != nil })
}

// failures returns one error for each failed host.
func failures(ctx context.Context, hosts ...*host) error {
	var errs []error
	for _, h := range hosts {
		if h.err != nil {
			// Drop the error's kind. A daemon's InvalidArgument must not become the exit status for "nothing was changed".
			errs = append(errs, errors.New(h.target.Account()+": "+command.Text(h.err)))
		}
	}
	if len(errs) > 0 && ctx.Err() != nil {
		return &command.StatusError{Status: command.ExitInterrupted, Err: errors.New("interrupted; run the command again to resume")}
	}
	return errors.Join(errs...)
}

// printf prints a line of a host's progress.
func (p *provisioner) printf(h *host, format string, args ...any) {
	p.terminal.Lock()
	defer p.terminal.Unlock()
	fmt.Fprintln(p.env.Err, command.Printable(h.target.Account()+": "+fmt.Sprintf(format, args...)))
}

// logIn opens a root shell and collects the host's facts.
func (p *provisioner) logIn(ctx context.Context, h *host) (err error) {
	if h.shell, err = p.openShell(ctx, h.target); err != nil {
		return err
	}
	before := p.env.Now()
	output, err := h.shell.run(ctx, withIptables(probeScript), cmp.Or(h.target.Socket, sshconn.DefaultSocket), stagingDir, hostKeyPath)
	if err != nil {
		return fmt.Errorf("check the host: %w", err)
	}
	h.facts = parseFacts(output)
	if skew := h.facts.skew(before, p.env.Now()); skew > maxSkew {
		p.printf(h, "warning: the clock differs from this host's by %s; certificates need synchronized clocks", skew)
	}
	return nil
}

// openShell logs in to one host at a time if there is a terminal, on which ssh and sudo may prompt.
func (p *provisioner) openShell(ctx context.Context, t sshconn.Target) (*shell, error) {
	hasTerminal := p.env.AtTerminal() || p.env.Screen != nil
	if hasTerminal {
		p.terminal.Lock()
		defer p.terminal.Unlock()
	}
	return openShell(ctx, t, sshconn.User{Password: p.env.ClientConfig().SudoPassword, Show: func(line string) {
		if !hasTerminal {
			p.terminal.Lock()
			defer p.terminal.Unlock()
		}
		fmt.Fprintln(p.env.Err, line)
	}})
}
