package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/addrflag"
	"github.com/muster/muster/cli/internal/backupkey"
	"github.com/muster/muster/cli/internal/provision"
	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	recoverypb "github.com/muster/muster/proto/recovery/v1"
)

// Rebuild restores a cluster that has lost all nodes, with its data and services.
type Rebuild struct {
	restoreOptions
	remote   provision.Init
	flagSet  *pflag.FlagSet
	response *recoverypb.RestoreResponse
}

// Flags defines the flags. Call it once, before Run.
func (b *Rebuild) Flags() *pflag.FlagSet {
	b.flagSet = pflag.NewFlagSet("cluster", pflag.ContinueOnError)
	b.decryption.AddFlags(b.flagSet)
	b.store.AddFlags(b.flagSet)
	b.remote.AddFrom(b.flagSet, "release to install on HOST (default this host's installation, unless HOST has one)")
	b.remote.AddFirewall(b.flagSet)
	flags.Var(b.flagSet, "context-name", "", "name of the context for the cluster on HOST (default HOST)", flags.Text, flags.Into(&b.remote.Context))
	flags.Var(b.flagSet, "advertise-addr", "", "address advertised to other nodes", addrflag.Node(), flags.Into(&b.advertise))
	return b.flagSet
}

// Run restores the newest backup in source on a remote host, or on the selected daemon if hosts is empty.
func (b *Rebuild) Run(ctx context.Context, env *command.Env, source string, hosts []string, yes, dryRun bool) error {
	b.yes = yes
	b.dryRun = dryRun
	b.removeUnreachable = true
	b.startEmpty = true
	targets, err := provision.ParseTargets(hosts)
	switch {
	case err != nil:
		return err
	case len(hosts) == 0 && slices.ContainsFunc([]string{"from", "release-key", "open-firewall", "context-name"}, b.flagSet.Changed):
		return command.Misusef("--from, --release-key, --open-firewall and --context-name require USER@HOST")
	case len(hosts) > 0 && (dryRun || env.Host+env.Context != ""):
		return command.Misusef("--dry-run, --host and --context cannot be used with USER@HOST")
	case !yes && !b.previews(env):
		return command.Misusef("a restore of the cluster removes the nodes that do not respond: confirm it at a terminal, or with --yes")
	}
	archive, err := b.load(ctx, env, source)
	if err != nil {
		return err
	}
	env.Warn("the old servers must be off: behind a firewall, they look lost, and two clusters would run the same services")
	b.remote.Restore = func(ctx context.Context, daemon grpc.ClientConnInterface, addr string) (_ string, err error) {
		b.advertise = addr
		b.response, _, err = b.apply(ctx, env, recoverypb.NewRecoveryServiceClient(daemon), source, archive)
		if err != nil && strings.Contains(err.Error(), "add --force") {
			return "", fmt.Errorf(`%w (for these options, use "muster swarm restore")`, err)
		}
		return b.response.GetNodeId(), err
	}
	if len(targets) > 0 {
		b.remote.Created = func(ctx context.Context, remote *command.Env) error { return b.announce(ctx, remote, b.response) }
		b.remote.Target = targets[0]
		b.remote.Request = &nodepb.InitClusterRequest{AdvertiseAddr: b.advertise}
		err = b.remote.Run(ctx, env)
		env.Context = b.remote.Context // overrides the environment, which may still select the lost cluster
	} else if daemon, unreachable := env.Control(); unreachable != nil {
		return fmt.Errorf("%w; to restore on a new server, add USER@HOST", unreachable)
	} else if _, err = b.remote.Restore(ctx, daemon, b.advertise); err == nil && !dryRun {
		err = b.announce(ctx, env, b.response)
	}
	if err != nil || dryRun {
		return err
	}
	r, err := awaitOutcome(ctx, env, b.response.GetPreview(), b.previews(env), "Not running")
	if err != nil || len(r.failed) == 0 {
		return err
	}
	remedy := `see "muster findings"`
	if hadSeveralNodes(b.response) {
		remedy = "add the other nodes, and " + remedy
	}
	return errors.New("the cluster is restored, but not everything is back yet: " + remedy)
}

// Read returns the decrypted backup in source, its location, and the access key of that location.
func (b *Rebuild) Read(ctx context.Context, env *command.Env, source string) (archive []byte, origin *clusterpb.BackupSpec, key []byte, err error) {
	if archive, err = b.load(ctx, env, source); err != nil {
		return nil, nil, nil, err
	}
	origin, key = b.store.Origin(env, source)
	return archive, origin, key, nil
}

// load decrypts the backup, by default with the keys that "backup setup" has stored.
func (b *Rebuild) load(ctx context.Context, env *command.Env, source string) ([]byte, error) {
	if !b.flagSet.Changed("identity-file") && !b.flagSet.Changed("passphrase-file") {
		for path := range backupkey.Stored(env) {
			_ = b.flagSet.Set("identity-file", path) // only an empty name is invalid
		}
	}
	if err := b.store.Discover(ctx, env, source, nil); err != nil {
		return nil, err
	}
	return b.read(ctx, env, source)
}
