package stack

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/delegate"
	"github.com/muster/muster/convert/compose"
	"github.com/muster/muster/internal/task/stackplan"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/call"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// buildReminder is the time between the lines of a build whose progress is withheld. Some CI systems end a silent job.
const buildReminder = 2 * time.Minute

// runBuild runs "muster compose build" on the files. Without a terminal, or with --quiet, it shows the build's progress only
// if the build fails. It always shows the helper's warnings.
func (s *source) runBuild(ctx context.Context, env *command.Env, files *compose.Options) error {
	args := slices.Concat([]string{"compose", "--project-name", strings.ToLower(files.Name)},
		repeatFlag("--file", files.Files), repeatFlag("--env-file", files.EnvFiles), repeatFlag("--profile", files.Profiles))
	if s.scopedImages {
		args = append(args, "--compatibility")
	}
	// Progress goes to standard error, because scripts read the deploy's output.
	var withheld bytes.Buffer
	progress, stop := env.Err, func() {}
	switch {
	case s.quiet:
		progress = &withheld
	case env.Screen == nil && env.Getenv("BUILDKIT_PROGRESS") == "":
		progress, stop = &withheld, announceBuild(ctx, env, s.built)
	}
	helperEnv := *env
	helperEnv.Environ = append(slices.Clip(env.Environ), "MUSTER_STACK_BUILD=1")
	err := delegate.Compose.Run(ctx, &helperEnv, delegate.Streams{In: bytes.NewReader(s.stdin.Bytes()), Out: progress, Err: progress}, append(args, "build")...)
	stop()
	if err != nil {
		_, _ = withheld.WriteTo(env.Err) // the build's error matters more
	}
	// The helper's standard error also carries progress, and Windows cannot pass a third stream to a process.
	for printed := range strings.Lines(withheld.String()) {
		if strings.HasPrefix(printed, "muster: warning: ") {
			fmt.Fprint(env.Err, printed)
		}
	}
	if _, failed := errors.AsType[*command.StatusError](err); failed {
		return cmp.Or(ctx.Err(), errors.New("the build failed; the stack was not changed"))
	}
	return err
}

// announceBuild prints one line for a build, and reminders until stop is called.
func announceBuild(ctx context.Context, env *command.Env, images []string) (stop func()) {
	line(env.Err, "Building %s", stackplan.List(slices.Compact(slices.Sorted(slices.Values(images)))))
	ctx, cancel := context.WithCancel(ctx)
	var reminders sync.WaitGroup
	reminders.Go(func() {
		for elapsed := buildReminder; wait.Sleep(ctx, buildReminder); elapsed += buildReminder {
			line(env.Err, "Still building after %.0f minutes; BUILDKIT_PROGRESS=plain shows a build's steps", elapsed.Minutes())
		}
	})
	return func() {
		cancel()
		reminders.Wait()
	}
}

// holdImages keeps pruning from removing the images until ctx is done. Until the deploy, no service refers to them.
// The node also records that the stack has built them.
func holdImages(ctx context.Context, env *command.Env, name string, images []string) error {
	node, err := command.Client(env, standalonepb.NewImageHoldServiceClient)()
	if err != nil {
		return err
	}
	hold := func(request *standalonepb.HoldImagesRequest) error {
		stream, err := node.HoldImages(ctx, request)
		if err == nil {
			_, err = stream.Recv()
		}
		return err
	}
	err = hold(&standalonepb.HoldImagesRequest{Names: images, Stack: name})
	if text.IsUnknownField(err) {
		err = hold(&standalonepb.HoldImagesRequest{Names: images})
	}
	if call.IsUnknownMethod(err) { // an older daemon
		return nil
	}
	if errdefs.IsPermissionDenied(err) {
		return fmt.Errorf(`%w; choose a name such as STACK/SERVICE with "image:" in a compose file`, err)
	}
	return err
}

func repeatFlag(name string, values []string) (args []string) {
	for _, value := range values {
		args = append(args, name, value)
	}
	return args
}
