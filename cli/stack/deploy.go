package stack

import (
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/compose"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/protocopy"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// deployOptions are the flags of "deploy".
type deployOptions struct {
	changeOptions
	dataOptions
	from source
	yes  bool

	interruptJobs bool
}

func newDeployCommand(env *command.Env) *cobra.Command {
	var opts deployOptions
	cmd := &cobra.Command{
		Use:     "deploy [OPTIONS] [STACK]",
		Aliases: []string{"up"},
		Short:   "Create or update a stack from compose files",
		Long: "Create or update a stack from compose files, and wait until its services have converged. " +
			"STACK defaults to the name of the Compose project. The changes are accepted atomically: all or none. " + exitHelp,
		Args: command.MaxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return opts.run(cmd.Context(), env, args) },
	}
	opts.from.addFlags(env, cmd)
	flags.On(cmd.Flags(), &opts.from.build, "build", "", "first build the images of the services that have a build section")
	flags.On(cmd.Flags(), &opts.yes, "yes", "y", "do not prompt for confirmation")
	flags.On(cmd.Flags(), &opts.interruptJobs, "interrupt-jobs", "", "do not wait for a running job that the deploy replaces, or whose dependencies it replaces")
	flags.On(cmd.Flags(), &opts.importData, "import-data", "", "copy this computer's data directories, such as ./data, into their volumes if those are new")
	flags.On(cmd.Flags(), &opts.ignoreData, "ignore-data", "", "let new volumes start empty, even if this computer has data for them")
	opts.addFlags(cmd)
	return cmd
}

func (o *deployOptions) run(ctx context.Context, env *command.Env, args []string) error {
	if err := o.check(); err != nil {
		return err
	}
	if o.from.build && o.plan {
		return command.Misusef("--plan makes no changes and cannot build images: omit --build")
	}
	if o.importData && o.ignoreData {
		return command.Misusef("specify --import-data or --ignore-data, not both")
	}
	o.from.quiet = o.Quiet
	loaded, err := o.from.load(ctx, env, args)
	if err != nil {
		return err
	}
	if err := o.confirmEnvFiles(ctx, env, loaded); err != nil {
		return err
	}
	imports, err := o.chooseImports(ctx, env, loaded.Options.Name)
	if err != nil {
		return err
	}
	o.writeVolumes(env, o.from.paths.Volumes)
	request := &controlpb.ApplyRequest{Plan: o.plan, OnDrift: o.onDrift, Builds: loaded.Builds}
	if err := o.from.complete(ctx, env, loaded, request); err != nil {
		return err
	}
	holdCtx, releaseImages := context.WithCancel(ctx)
	defer releaseImages()
	confirmed, err := o.confirmAndBuild(holdCtx, env, loaded, request)
	if err != nil {
		return err
	}
	if err := o.fillVolumes(ctx, env, loaded, request, imports); err != nil {
		return err
	}
	plan, err := o.applyAfterJobs(ctx, env, loaded, request)
	if err != nil {
		return err
	}
	releaseImages() // a build during the wait is not this deploy's
	plan.Warnings = slices.DeleteFunc(plan.GetWarnings(), func(w string) bool { return slices.Contains(confirmed, w) })
	if !o.Quiet {
		writeNewPorts(env.Err, plan, loaded.Objects)
	}
	if err := o.reportAndWait(ctx, env, request.GetStack(), plan); err != nil || o.plan {
		return locateFailedStarts(err, loaded)
	}
	return o.from.checkKeptImages(request.GetStack(), plan)
}

// confirmAndBuild prompts before the build, with a plan that resolves no image. If the managers reject that plan, which
// they may do only because the digests are missing, it prompts afterwards. It returns the confirmed warnings.
func (o *deployOptions) confirmAndBuild(
	ctx context.Context, env *command.Env, loaded *compose.Stack, request *controlpb.ApplyRequest,
) (confirmed []string, err error) {
	if o.prompts(env) {
		unbuilt := protocopy.Shallow(request)
		unbuilt.UpdateImages = request.GetUpdateImages() || o.from.build // the build replaces one that was rolled back
		confirmed, err = confirm(ctx, env, loaded, unbuilt, controlpb.ResolveImages_RESOLVE_IMAGES_NEVER)
	}
	if errors.Is(err, errNotConfirmed) {
		return nil, err
	}
	if buildErr := o.from.buildImages(ctx, env, loaded); buildErr != nil || err == nil {
		return confirmed, buildErr
	}
	return confirm(ctx, env, loaded, request, request.GetResolve())
}
