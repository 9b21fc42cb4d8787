package swarm

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/flags"
	recoverypb "github.com/muster/muster/proto/recovery/v1"
)

// recoveryOptions are the flags that recover and restore share.
type recoveryOptions struct {
	advertise, listen, dataPath string
	dryRun, force, yes          bool
}

// addFlags defines the flags. Its arguments are help text: the defaults of the advertise and listen
// addresses, and when --force is needed.
func (o *recoveryOptions) addFlags(fs *pflag.FlagSet, advertise, listen, forced string) {
	flags.Var(fs, "advertise-addr", "", "address at which other nodes reach this one (default "+advertise+")", nodeAddr(), flags.Into(&o.advertise))
	flags.Var(fs, "listen-addr", "", "address to listen on (default "+listen+")", nodeAddr(), flags.Into(&o.listen))
	flags.Var(fs, "data-path-addr", "", "address for the traffic between tasks (default that of --advertise-addr)", dataPathAddr(), flags.Into(&o.dataPath))
	flags.On(fs, &o.dryRun, "dry-run", "", "show what would be kept and lost, and change nothing")
	flags.On(fs, &o.force, "force", "f", "go on although "+forced)
	flags.On(fs, &o.yes, "yes", "y", "do not ask for confirmation at a terminal")
}

// previews reports whether the user sees the preview before anything is changed.
func (o *recoveryOptions) previews(env *command.Env) bool {
	return o.dryRun || !o.yes && env.AtTerminal()
}

// run shows the preview, prompts for confirmation at a terminal, and recovers. It reports whether
// it recovered.
func (o *recoveryOptions) run(ctx context.Context, env *command.Env, question string, call func(dryRun bool) (*recoverypb.Preview, error)) (done bool, err error) {
	preview, err := call(o.previews(env))
	if err != nil {
		return false, err
	}
	if err := writePreview(env.Out, preview); err != nil || !o.previews(env) {
		return err == nil, err
	}
	switch {
	case preview.GetRefusal() != "" && !o.force:
		return false, errors.New(preview.GetRefusal())
	case o.dryRun:
		fmt.Fprintln(env.Out, "Nothing was changed.")
		return false, nil
	case !env.Confirmed(ctx, question):
		return false, errors.New("not confirmed: nothing was changed")
	}
	// The nodes are queried again, because any amount of time may have passed.
	final, err := call(false)
	if err != nil || slices.Equal(outcome(final), outcome(preview)) {
		return err == nil, err
	}
	fmt.Fprintln(env.Out, "The nodes have answered otherwise than for the preview. This is what was done:")
	return true, writePreview(env.Out, final)
}

func recoveryClient(env *command.Env) (recoverypb.RecoveryServiceClient, error) {
	if _, err := env.Local(); err != nil { // rejects a remote host
		return nil, err
	}
	return command.Client(env, recoverypb.NewRecoveryServiceClient)()
}

// afterRecovery explains what happens to the other managers, and the remaining steps.
const afterRecovery = `Nodes find it by themselves, and former managers that come back rejoin.
Remove those that are lost for good with "muster node rm --force", and promote others in their place.
`

func newRecoverCommand(env *command.Env) *cobra.Command {
	var opts recoveryOptions
	cmd := &cobra.Command{
		Use:   "recover [OPTIONS]",
		Short: "Go on with this manager alone, after the quorum is lost",
		Long: `Make this manager the only one, with all that its disk holds. Run it on one manager, when a majority of them is lost for good.

It asks every node how far it has come and shows what would be lost; at a terminal it then asks for confirmation. Tasks that the state has keep running. Without any manager, use "muster swarm restore".`,
		Args: command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return runRecover(cmd.Context(), env, opts) },
	}
	opts.addFlags(cmd.Flags(), "as before", "as before", "there is a quorum, another manager has a longer log, or a node refuses this one")
	return cmd
}

func runRecover(ctx context.Context, env *command.Env, opts recoveryOptions) error {
	client, err := recoveryClient(env)
	if err != nil {
		return err
	}
	var r *recoverypb.RecoverResponse
	done, err := opts.run(ctx, env, "Go on with this manager alone?", func(dryRun bool) (_ *recoverypb.Preview, err error) {
		r, err = client.Recover(ctx, &recoverypb.RecoverRequest{
			AdvertiseAddr: opts.advertise, ListenAddr: opts.listen, DataPathAddr: opts.dataPath, DryRun: dryRun, Force: opts.force,
		})
		return r.GetPreview(), err
	})
	if done {
		fmt.Fprintf(env.Out, "The cluster continues with node %s as its only manager.\n%s", r.GetNodeId(), afterRecovery)
	}
	return err
}
