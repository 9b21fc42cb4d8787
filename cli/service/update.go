package service

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/registryauth"
	"github.com/muster/muster/cli/progress"
	"github.com/muster/muster/client"
	"github.com/muster/muster/client/converge"
	"github.com/muster/muster/client/login"
	"github.com/muster/muster/convert/edit"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/task/redeploy"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

type updateOptions struct {
	progress.Wait
	edits        *edit.Edits
	service      string
	force        bool
	rollback     bool
	plan         bool
	ifVersion    uint64 // 0: any version
	newImage     bool   // --image was given
	keepVolumes  bool
	noResolve    bool
	registryAuth registryauth.Flags
}

func newUpdateCommand(env *command.Env) *cobra.Command {
	var opts updateOptions
	cmd := &cobra.Command{
		Use:   "update [OPTIONS] SERVICE",
		Short: "Update a service",
		Long: "Update a service and wait until the update is rolled out. Settings that are not specified are unchanged.\n\n" +
			command.RolloutStatusHelp,
		Args: command.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			opts.service, opts.newImage = args[0], cmd.Flags().Changed("image")
			return runUpdate(cmd.Context(), env, opts)
		},
	}
	fs := cmd.Flags()
	flags.On(fs, &opts.force, "force", "", "replace all tasks even if nothing changes")
	flags.On(fs, &opts.rollback, "rollback", "", "roll back to the previous spec")
	flags.On(fs, &opts.plan, "plan", "", "show which fields and slots would change, without applying the update")
	version := flags.Int(1, math.MaxInt64)
	flags.Var(fs, "if-version", "", "update only if the service is at this version (Version.Index in \"service inspect\")", version,
		func(n int64) { opts.ifVersion = uint64(n) })
	flags.On(fs, &opts.keepVolumes, "keep-image-volumes", "", "mount a named volume for each replica wherever the image declares a volume")
	flags.On(fs, &opts.noResolve, "no-resolve-image", "", "do not query the registry to resolve the image digest")
	opts.registryAuth.Add(fs)
	opts.AddFlags(fs)
	opts.edits = edit.ForUpdate(fs, env.LookupEnv)
	return cmd
}

func (o updateOptions) check() error {
	switch {
	case o.rollback && (o.edits.Any() || o.force || o.keepVolumes || o.registryAuth.Remove):
		return command.Misusef("--rollback restores the entire spec and cannot be combined with other changes")
	case o.rollback && o.plan:
		return command.Misusef("--plan cannot be combined with --rollback; see \"muster service history\" for the specs that a rollback can restore")
	case o.plan && o.Detach:
		return command.Misusef("--plan makes no changes and does not wait: omit --detach")
	}
	return cmp.Or(o.registryAuth.Check(), o.edits.Check())
}

func runUpdate(ctx context.Context, env *command.Env, opts updateOptions) error {
	if err := opts.check(); err != nil {
		return err
	}
	if opts.rollback {
		return runRollback(ctx, env, rollbackOptions{Wait: opts.Wait, service: opts.service, ifVersion: opts.ifVersion})
	}
	conn, err := env.Control()
	if err != nil {
		return err
	}
	if err := resolveNetworkNames(ctx, controlpb.NewNetworkServiceClient(conn), opts.edits.Leaving()); err != nil {
		return err
	}
	services := controlpb.NewServiceServiceClient(conn)
	var (
		before   *clusterpb.Service
		request  *controlpb.UpdateServiceRequest
		response *controlpb.UpdateServiceResponse
	)
	read := func() (*clusterpb.Service, error) { return getService(ctx, services, opts.service, opts.ifVersion) }
	write := func(svc *clusterpb.Service) (err error) {
		before = svc
		if request, err = updateRequest(ctx, env, svc, opts); err == nil {
			response, err = services.UpdateService(ctx, request)
		}
		return err
	}
	if opts.ifVersion != 0 { // with --if-version, a conflict must not be retried
		err = client.UpdateOnce(read, write)
	} else {
		err = client.Update(ctx, read, write)
	}
	if err != nil {
		return err
	}
	warn(env, response.GetWarnings())
	return finishUpdate(ctx, env, opts, services, before, response)
}

// finishUpdate retries a failed rollout or run that the update has requested again, and waits for the result.
func finishUpdate(
	ctx context.Context, env *command.Env, opts updateOptions, services controlpb.ServiceServiceClient,
	before *clusterpb.Service, response *controlpb.UpdateServiceResponse,
) (err error) {
	svc, retry := response.GetService(), ""
	goal := converge.Goal{Before: before, Replicas: spec.Replicas(before.GetSpec()) != spec.Replicas(svc.GetSpec())}
	if svc.GetSpecVersion() == before.GetSpecVersion() {
		if goal.AnyTasks = !opts.requestsTasks(before); !goal.AnyTasks {
			retry = redeploy.Pending(svc)
		}
	}
	if opts.plan {
		if retry != "" {
			fmt.Fprintf(env.Out, "The update would retry %s.\n", retry)
		}
		return showPlan(ctx, env, before, response)
	}
	if retry != "" {
		if svc, err = redeploy.Retry(ctx, services, svc); err != nil {
			return err
		}
	}
	fmt.Fprintln(env.Out, opts.service)
	if retry != "" && !opts.Quiet {
		fmt.Fprintln(env.Err, "retrying", retry)
	}
	return awaitGoal(ctx, env, opts.Wait, svc, goal)
}

// requestsTasks reports whether flags that leave the tasks' spec unchanged nevertheless request that spec. They do if
// they would have changed the tasks of the last working spec. As in Docker, so does an update without flags.
func (o updateOptions) requestsTasks(svc *clusterpb.Service) bool {
	if o.newImage || !o.edits.Any() {
		return true
	}
	earlier := rollout.Retreat(svc).GetSpec()
	if earlier == nil {
		return false
	}
	edited := proto.CloneOf(earlier)
	o.edits.Apply(edited)
	return !spec.SameTask(earlier.GetTask(), edited.GetTask(), nil, nil) || !spec.SamePorts(earlier.GetPorts(), edited.GetPorts())
}

// resolveNetworkNames replaces the network IDs that the user gave with names. An unknown network is an error. If it
// were ignored, the user could wrongly believe that the service had been disconnected from the network.
func resolveNetworkNames(ctx context.Context, networks controlpb.NetworkServiceClient, list []*clusterpb.AttachmentSpec) error {
	for _, a := range list {
		r, err := networks.GetNetwork(ctx, &controlpb.GetNetworkRequest{Network: a.GetNetwork()})
		if err != nil {
			return err
		}
		a.Network = r.GetNetwork().GetSpec().GetName()
	}
	return nil
}

// updateRequest builds the request by applying the flags to the service's existing spec.
func updateRequest(ctx context.Context, env *command.Env, before *clusterpb.Service, opts updateOptions) (*controlpb.UpdateServiceRequest, error) {
	s := proto.CloneOf(before.GetSpec())
	kept := filesOf(s)
	opts.edits.Apply(s)
	if err := opts.edits.Missing(); err != nil {
		return nil, err
	}
	if err := spec.ValidateChange(before.GetSpec(), s); err != nil {
		return nil, err
	}
	if err := spec.ValidateService(s); err != nil {
		return nil, err
	}
	for _, text := range opts.edits.Warnings() {
		env.Warn(text)
	}
	if opts.registryAuth.Send {
		if err := login.Add(ctx, env.Getenv, s, env.Warn); err != nil {
			return nil, err
		}
	}
	return &controlpb.UpdateServiceRequest{
		Service: before.GetId(),
		Version: before.GetVersion(),
		Spec:    s,
		Resolve: resolveImages(opts.newImage, opts.noResolve),

		LoginFrom:        controlpb.UpdateServiceRequest_LOGIN_FROM_SPEC,
		RemoveLogins:     opts.registryAuth.Remove,
		KeepImageVolumes: opts.keepVolumes,
		Plan:             opts.plan,
		Force:            opts.force,
		// An edit creates new references, even if they equal the old ones.
		AddedFiles: slices.DeleteFunc(filesOf(s), func(ref *clusterpb.FileReference) bool { return slices.Contains(kept, ref) }),
	}, nil
}

// filesOf returns the references to secrets and configs of all containers.
func filesOf(s *clusterpb.ServiceSpec) (refs []*clusterpb.FileReference) {
	for _, c := range s.GetTask().GetContainers() {
		refs = append(refs, c.GetFiles()...)
	}
	return refs
}

// getService reads a service; wantVersion is the version it must have, or 0.
func getService(ctx context.Context, services controlpb.ServiceServiceClient, name string, wantVersion uint64) (*clusterpb.Service, error) {
	response, err := services.GetService(ctx, &controlpb.GetServiceRequest{Service: name})
	if err != nil {
		return nil, err
	}
	svc := response.GetService()
	if wantVersion != 0 && svc.GetVersion() != wantVersion {
		return nil, fmt.Errorf("service %s is at version %d, not %d: it was modified in the meantime: %w", name, svc.GetVersion(), wantVersion, errdefs.ErrFailedPrecondition)
	}
	return svc, nil
}
