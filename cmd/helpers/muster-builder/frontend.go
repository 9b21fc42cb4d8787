package main

import (
	"context"
	"maps"

	"github.com/moby/buildkit/executor"
	"github.com/moby/buildkit/frontend"
	dockerfile "github.com/moby/buildkit/frontend/dockerfile/builder"
	dockerfileversion "github.com/moby/buildkit/frontend/dockerfile/version"
	"github.com/moby/buildkit/frontend/gateway"
	gatewayclient "github.com/moby/buildkit/frontend/gateway/client"
	"github.com/moby/buildkit/frontend/gateway/forwarder"
	"github.com/moby/buildkit/session"
	"github.com/moby/buildkit/solver/pb"
	"github.com/moby/buildkit/worker"
	"golang.org/x/mod/semver"

	"github.com/muster/muster/proto/image"
)

const dockerfileFrontend = "dockerfile.v0"

func newFrontends(workers worker.Infos) (map[string]frontend.Frontend, error) {
	builtIn := forwarder.NewGatewayForwarder(workers, buildDockerfile)
	external, err := gateway.NewGatewayFrontend(workers, nil)
	return map[string]frontend.Frontend{dockerfileFrontend: builtIn, "gateway.v0": syntaxFrontend{builtIn, external}}, err
}

// buildDockerfile prefers the node's images as base images, unless the client selects a mode, as --pull does.
func buildDockerfile(ctx context.Context, c gatewayclient.Client) (*gatewayclient.Result, error) {
	if opts := c.BuildOpts().Opts; opts != nil && opts["image-resolve-mode"] == "" {
		opts["image-resolve-mode"] = "local"
	}
	return buildDecoded(ctx, c, dockerfile.Build)
}

// syntaxFrontend serves the "# syntax=" directive. It needs a registry only for a syntax that is not built in.
type syntaxFrontend struct{ builtIn, external frontend.Frontend }

// Solve implements frontend.Frontend.
func (f syntaxFrontend) Solve(ctx context.Context, llb frontend.FrontendLLBBridge, exec executor.Executor, opts map[string]string, inputs map[string]*pb.Definition, sessionID string, sessions *session.Manager) (*frontend.Result, error) {
	if !isBuiltInSyntax(opts["source"]) {
		return f.external.Solve(ctx, llb, exec, opts, inputs, sessionID, sessions)
	}
	opts = maps.Clone(opts)
	opts["cmdline"] = opts["source"] // keeps the built-in frontend from following the directive again
	return f.builtIn.Solve(ctx, llb, exec, opts, inputs, sessionID, sessions)
}

// isBuiltInSyntax reports whether source names a stable release of Docker's frontend that is not newer than the
// built-in one. It returns false if source has a digest, because a digest requests one exact frontend.
func isBuiltInSyntax(source string) bool {
	ref, err := image.Parse(source)
	if err != nil || ref.FamiliarName() != "docker/dockerfile" || ref.IsPinned() {
		return false
	}
	if ref.Tag == "" || ref.Tag == image.DefaultTag {
		return true
	}
	wanted, builtIn := "v"+ref.Tag, semver.MajorMinor("v"+dockerfileversion.Version())
	return semver.Major(wanted) == "v1" && semver.Prerelease(wanted) == "" && semver.Compare(semver.MajorMinor(wanted), builtIn) <= 0
}
