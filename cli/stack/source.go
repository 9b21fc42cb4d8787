package stack

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/permit"
	"github.com/muster/muster/cli/internal/registryauth"
	"github.com/muster/muster/cli/internal/route"
	"github.com/muster/muster/cli/internal/traefik"
	"github.com/muster/muster/client/login"
	"github.com/muster/muster/convert/compose"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/task/stackplan"
	"github.com/muster/muster/internal/volume/project"
	"github.com/muster/muster/proto/access"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/configtree"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/stack"
)

// composeFlags defines the flags that select the compose files and how they are read.
func composeFlags(env *command.Env, fs *pflag.FlagSet) *compose.Options {
	opts := &compose.Options{Dir: env.Dir, Stdin: env.In, Environ: env.Environ}
	paths := flags.Kind[[]string]{Name: "file", Parse: func(s string) ([]string, error) {
		list := strings.Split(s, ",") // as Docker does
		if slices.Contains(list, "") {
			return nil, errors.New(`must be a path, or "-" for standard input`)
		}
		return list, nil
	}}
	files := flags.Var(fs, "compose-file", "c", `compose file, or "-" for standard input; later files override earlier ones`, paths,
		func(list []string) { opts.Files = append(opts.Files, list...) })
	flags.Repeatable(files)
	flags.Default(files, "compose.yaml")
	fs.VarPF(files.Value, "file", "f", "same as --compose-file, as in Compose").Hidden = true
	variables := flags.Var(fs, "env-file", "", "file of variables to interpolate", flags.Name, flags.Append(&opts.EnvFiles))
	flags.Repeatable(variables)
	flags.Default(variables, ".env")
	flags.Repeatable(flags.Var(fs, "profile", "", "include the services of a profile", flags.Name, flags.Append(&opts.Profiles)))
	return opts
}

// choice defines a flag that accepts one of the strings in words. Each word selects the element of
// values at the same index. The first word is the default.
func choice[T any](cmd *cobra.Command, into *T, name, usage string, words []string, values ...T) {
	byWord := make(map[string]T)
	for i, word := range words {
		byWord[word] = values[i]
	}
	*into = values[0]
	flags.Default(flags.Var(cmd.Flags(), name, "", usage, flags.OneOf(words, byWord), flags.Into(into)), words[0])
}

// source holds the flags from which "deploy" and "diff" build their request.
type source struct {
	files        *compose.Options
	prune        bool
	registryAuth registryauth.Flags
	updateImages bool
	build, quiet bool // only "deploy" has the flags
	resolve      controlpb.ResolveImages
	// mustResolve reports whether the user has specified "--resolve-image always", which is also the default.
	mustResolve func() bool
	// stack is the value of --stack.
	stack string
	// built are the images that --build has built.
	built []string
	// scopedImages is set if the default image names are STACK_SERVICE.
	scopedImages bool
	// keptSecrets are the secrets whose content this computer does not have.
	keptSecrets []string
	// paths has the decisions about the binds.
	paths project.Deploy
	// stdin is a copy of standard input, which the build must read again.
	stdin bytes.Buffer
}

func (s *source) addFlags(env *command.Env, cmd *cobra.Command) {
	fs := cmd.Flags()
	s.files = composeFlags(env, fs)
	flags.On(fs, &s.prune, "prune", "", "remove the services and networks that are no longer in the files; secrets and configs that are no longer in the files are always removed once unused")
	s.registryAuth.Add(fs)
	flags.On(fs, &s.updateImages, "update-images", "", "run the latest version of each tag, even if it was rolled back, "+
		"another stack's deploy built it, or image updates delay it")
	bind := flags.Var(fs, "bind", "", `source of relative bind mounts: "config" uploads configuration and stores data in volumes, "host" mounts the nodes' paths and creates missing directories`,
		flags.OneOf([]string{"config", "host"}, map[string]bool{"config": false, "host": true}),
		func(host bool) { s.files.BindHost, s.files.BindConfig = host, !host })
	flags.Default(bind, "config")
	choice(cmd, &s.resolve, "resolve-image", "when to query the registry to resolve image digests: always, changed or never", []string{"always", "changed", "never"},
		controlpb.ResolveImages_RESOLVE_IMAGES_ALWAYS, controlpb.ResolveImages_RESOLVE_IMAGES_CHANGED, controlpb.ResolveImages_RESOLVE_IMAGES_NEVER)
	s.mustResolve = func() bool {
		return fs.Changed("resolve-image") && s.resolve == controlpb.ResolveImages_RESOLVE_IMAGES_ALWAYS
	}
	addStackFlag(cmd, &s.stack)
}

// load translates the files. args has the stack's name, if the user gave one.
func (s *source) load(ctx context.Context, env *command.Env, args []string) (*compose.Stack, error) {
	if err := s.registryAuth.Check(); err != nil {
		return nil, err
	}
	if s.updateImages && s.resolve != controlpb.ResolveImages_RESOLVE_IMAGES_ALWAYS {
		return nil, command.Misusef("--update-images queries the registries: omit --resolve-image")
	}
	names, err := withStackFlag(s.stack, args)
	if err != nil {
		return nil, err
	}
	if len(names) > 0 {
		if ext := path.Ext(names[0]); ext == ".yaml" || ext == ".yml" {
			return nil, command.Misusef("%q is not a stack name: specify a compose file with -c %[1]s", names[0])
		}
		s.files.Name = names[0]
		if err := stack.ValidateName(names[0]); err != nil { // an empty name must not select the default
			return nil, err
		}
	}
	loaded, err := s.translate(ctx, env)
	if err == nil && len(args) > 0 && s.stack == "" {
		err = checkStackName(ctx, env, loaded, len(s.files.Files) == 0)
	}
	if err != nil {
		return nil, err
	}
	if !s.quiet {
		line(env.Err, "Using %s", stackplan.Inputs(loaded.Inputs))
	}
	if s.paths.KeepsHostPaths && !s.quiet {
		line(env.Err, "Stack %s keeps its paths on the nodes, as with --bind host; --bind config changes that", loaded.Options.Name)
	}
	warn(env, loaded.Warnings)
	return loaded, nil
}

// translate loads the files. A secret whose content is missing keeps the content that the stack has.
func (s *source) translate(ctx context.Context, env *command.Env) (*compose.Stack, error) {
	var lookupErr error
	keep := func(name, secret string) bool {
		has, err := hasSecret(ctx, env, name, secret)
		if err != nil {
			lookupErr = fmt.Errorf("cannot check whether stack %s has secret %s: %w", name, secret, err)
		}
		if has {
			s.keptSecrets = append(s.keptSecrets, secret)
		}
		return has
	}
	useScoped := func(name string, services map[string]string) bool {
		var err error
		s.scopedImages, err = usesScopedImages(ctx, env, name, services, s.build)
		lookupErr = cmp.Or(lookupErr, err)
		return s.scopedImages
	}
	s.files.Stdin = io.TeeReader(env.In, &s.stdin)
	var deployedErr, hostsErr error
	s.paths.Lookup = deployedOnce(ctx, env, &deployedErr)
	s.paths.FindPaths = func(name string, paths []string) (hosts project.Hosts) {
		if deployedErr == nil {
			hosts, hostsErr = findHostPaths(ctx, env, name, paths)
		}
		return hosts
	}
	hooks := stackplan.WithScopedImages(stackplan.WithKeepSecret(ctx, keep), useScoped)
	loaded, err := compose.Load(project.WithDeploy(hooks, &s.paths), *s.files)
	if deployedErr != nil || hostsErr != nil {
		return nil, errors.Join(deployedErr, hostsErr, err)
	}
	if lookupErr != nil {
		return nil, errors.Join(err, lookupErr)
	}
	return loaded, err
}

// hasSecret reports whether a stack owns a secret. The stack need not exist.
func hasSecret(ctx context.Context, env *command.Env, name, secret string) (bool, error) {
	stacks, err := connect(env)
	if err != nil {
		return false, err
	}
	r, err := stacks.GetStack(ctx, &controlpb.GetStackRequest{Stack: name, Objects: true})
	if errdefs.IsNotFound(err) {
		return false, nil
	}
	return slices.ContainsFunc(r.GetObjects().GetFiles(), func(f *clusterpb.DeclaredFile) bool {
		return f.GetSpec().GetKind() == file.Secret && f.GetSpec().GetName() == secret
	}), err
}

// checkKeptImages fails for a deploy that has left out a version that the user asked for, by building it or with
// "--resolve-image always".
func (s *source) checkKeptImages(name string, plan *controlpb.StackPlan) error {
	kept := slices.DeleteFunc(slices.Clone(plan.GetKeptImages()), func(image string) bool {
		return !s.mustResolve() && !slices.Contains(s.built, image)
	})
	if len(kept) == 0 {
		return nil
	}
	return &command.StatusError{Status: command.ExitRolledBack, Err: fmt.Errorf(
		"stack %s was deployed, but does not run the latest version of %s: to run it, deploy with --update-images",
		name, stackplan.List(slices.Compact(slices.Sorted(slices.Values(kept)))))}
}

// buildImages builds the images if --build is set, and protects them until ctx is done.
func (s *source) buildImages(ctx context.Context, env *command.Env, loaded *compose.Stack) error {
	if !s.build || len(loaded.Built) == 0 {
		return nil
	}
	if err := permit.Require(ctx, env, access.DeployStack, loaded.Options.Name); err != nil { // a build can take minutes
		return err
	}
	if s.resolve != controlpb.ResolveImages_RESOLVE_IMAGES_ALWAYS {
		env.Warn("a rebuilt image with an unchanged name is rolled out only with --resolve-image always")
	}
	if err := holdImages(ctx, env, loaded.Options.Name, slices.Sorted(maps.Values(loaded.Built))); err != nil {
		return err
	}
	s.built = slices.Collect(maps.Values(loaded.Built))
	loaded.Built = nil // errors must not recommend --build
	return s.runBuild(ctx, env, &loaded.Options)
}

// complete fills in request from the files and the flags.
func (s *source) complete(ctx context.Context, env *command.Env, loaded *compose.Stack, request *controlpb.ApplyRequest) error {
	for _, f := range loaded.Objects.GetFiles() {
		if links := escapingLinks(f); len(links) > 0 {
			env.Warn(fmt.Sprintf("%s has links to files outside it, which are not sent to the nodes: %s", loaded.Locate("config "+f.GetSpec().GetName()), stackplan.List(links)))
		}
	}
	request.RemoveLogins = s.registryAuth.Remove
	if s.registryAuth.Send {
		for _, svc := range loaded.Objects.GetServices() {
			if err := login.Add(ctx, env.Getenv, svc.GetSpec(), env.Warn); err != nil {
				return err
			}
		}
	}
	request.Stack, request.Source, request.Inputs = loaded.Options.Name, loaded.Source, loaded.Inputs
	request.Objects, request.Resolve, request.Prune, request.PruneFiles = loaded.Objects, s.resolve, s.prune, true
	request.UpdateImages, request.KeepContent = s.updateImages, s.keptSecrets
	volumes, err := command.Client(env, controlpb.NewVolumeServiceClient)()
	if err != nil {
		return err
	}
	warnOfReinterpretedEnv(ctx, env, request.GetStack(), loaded)
	route.WarnOfTraefikLabels(ctx, env, traefik.Compose, withExposedPorts(loaded)...)
	request.ExternalVolumes, err = stackplan.OwnedVolumes(ctx, volumes, request.GetStack(), loaded.UnmountedExternal)
	return err
}

// apply sends a request. The managers' error and warnings are reworded to refer to the compose files.
func apply(ctx context.Context, env *command.Env, loaded *compose.Stack, request *controlpb.ApplyRequest) (*controlpb.StackPlan, error) {
	conn, err := env.Control()
	if err != nil {
		return nil, err
	}
	r, err := stackplan.Apply(ctx, controlpb.NewStackServiceClient(conn), request)
	if err != nil {
		return nil, locateRejection(err, loaded)
	}
	plan := r.GetPlan()
	plan.Warnings = append(plan.Warnings, stackplan.EmptyVolumeWarnings(ctx, controlpb.NewVolumeServiceClient(conn), plan, loaded.ProjectVolumes)...)
	plan.Warnings = compose.Warnings(plan.GetWarnings(), plan.GetWarningDetails(), loaded)
	plan.ToConfirm = compose.Warnings(plan.GetToConfirm(), plan.GetWarningDetails(), loaded)
	return plan, nil
}

// escapingLinks returns the quoted paths of the relative links that point outside a config tree.
func escapingLinks(f *clusterpb.DeclaredFile) (links []string) {
	if !f.GetSpec().GetTree() {
		return nil
	}
	entries, _ := configtree.Parse(f.GetContent()) // the managers report any parse error
	for _, e := range entries {
		if e.Type != os.ModeSymlink {
			continue
		}
		if to := string(e.Content); !path.IsAbs(to) && strings.HasPrefix(path.Join(path.Dir(e.Path), to)+"/", "../") {
			links = append(links, strconv.Quote(e.Path))
		}
	}
	return links
}

// explainBuild extends err with a hint that the image must be built. It does so only if err is about the image of a
// service with a build section. The parameter "built" maps such services to their images.
func explainBuild(err error, built map[string]string) error {
	if call.ReasonOf(err) == call.ReasonImageUnresolved && slices.Contains(slices.Collect(maps.Values(built)), call.SubjectOf(err)) {
		return fmt.Errorf(`stack deploy does not build images without --build: %w`, err)
	}
	return err
}

// withExposedPorts returns the services' specs for the Traefik hint. Traefik makes no difference between exposed and
// published ports, so an exposed port is added to a copy of its service's spec.
func withExposedPorts(loaded *compose.Stack) (specs []*clusterpb.ServiceSpec) {
	for _, svc := range loaded.Objects.GetServices() {
		s := svc.GetSpec()
		if n := loaded.Exposed[s.GetName()]; n != 0 {
			s = proto.CloneOf(s)
			s.Ports = append(s.GetPorts(), &clusterpb.Port{Target: n})
		}
		specs = append(specs, s)
	}
	return specs
}
