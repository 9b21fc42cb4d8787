package main

import (
	"context"
	"strings"

	gatewayclient "github.com/moby/buildkit/frontend/gateway/client"
	"github.com/moby/buildkit/solver/result"

	"github.com/muster/muster/internal/textfile"
)

// buildDecoded runs a frontend, and converts the Dockerfile and the .dockerignore files that it reads to plain UTF-8.
// Otherwise no pattern in a UTF-16 .dockerignore file would match. The files that a build copies are not affected.
func buildDecoded(ctx context.Context, c gatewayclient.Client, build gatewayclient.BuildFunc) (*gatewayclient.Result, error) {
	res, err := build(ctx, decodingClient{c})
	if err != nil || res == nil {
		return res, err
	}
	// Unwrap the references, because BuildKit accepts only its own references in a result.
	return result.ConvertResult(res, func(ref gatewayclient.Reference) (gatewayclient.Reference, error) {
		if wrapped, ok := ref.(decodingRef); ok {
			return wrapped.Reference, nil
		}
		return ref, nil
	})
}

type decodingClient struct{ gatewayclient.Client }

// Solve implements gatewayclient.Client.
func (c decodingClient) Solve(ctx context.Context, request gatewayclient.SolveRequest) (*gatewayclient.Result, error) {
	res, err := c.Client.Solve(ctx, request)
	if err == nil && res.Ref != nil {
		res.Ref = decodingRef{res.Ref, c.BuildOpts().Opts[classicVolumes] != ""}
	}
	return res, err
}

type decodingRef struct {
	gatewayclient.Reference
	// classic applies withVolumeDirs to the Dockerfile.
	classic bool
}

// ReadFile implements gatewayclient.Reference. It does not decode a partial read, so that size limits still apply.
func (r decodingRef) ReadFile(ctx context.Context, request gatewayclient.ReadRequest) ([]byte, error) {
	data, err := r.Reference.ReadFile(ctx, request)
	if err != nil || request.Range != nil && len(data) >= request.Range.Length {
		return data, err
	}
	if data = textfile.Decode(data); r.classic && !strings.HasSuffix(request.Filename, ".dockerignore") {
		data = withVolumeDirs(data)
	}
	return data, nil
}
