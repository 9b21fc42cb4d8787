package main

import (
	"bytes"
	"context"

	gatewayclient "github.com/moby/buildkit/frontend/gateway/client"
	"github.com/moby/buildkit/solver/result"
	"golang.org/x/text/encoding/unicode"
)

// buildDecoded runs a frontend that reads its Dockerfile and ignore files in UTF-8, even if they are saved in UTF-16.
// Otherwise no pattern of such an ignore file would match. The files that a build copies are not affected.
func buildDecoded(ctx context.Context, c gatewayclient.Client, build gatewayclient.BuildFunc) (*gatewayclient.Result, error) {
	res, err := build(ctx, decodingClient{c})
	if err != nil || res == nil {
		return res, err
	}
	// BuildKit accepts only its own references in a result.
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
		res.Ref = decodingRef{res.Ref}
	}
	return res, err
}

type decodingRef struct{ gatewayclient.Reference }

// ReadFile implements gatewayclient.Reference. It leaves a partial read as it is, so that size limits still apply.
func (r decodingRef) ReadFile(ctx context.Context, request gatewayclient.ReadRequest) ([]byte, error) {
	data, err := r.Reference.ReadFile(ctx, request)
	if err != nil || request.Range != nil && len(data) >= request.Range.Length {
		return data, err
	}
	return toUTF8(data)
}

// toUTF8 decodes UTF-16, and returns other data unchanged. It recognizes a byte order mark, or two leading ASCII
// characters.
func toUTF8(data []byte) ([]byte, error) {
	switch {
	case bytes.HasPrefix(data, []byte("\xff\xfe")), len(data) >= 4 && data[0] != 0 && data[1] == 0 && data[2] != 0 && data[3] == 0:
		return unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewDecoder().Bytes(data)
	case bytes.HasPrefix(data, []byte("\xfe\xff")), len(data) >= 4 && data[0] == 0 && data[1] != 0 && data[2] == 0 && data[3] != 0:
		return unicode.UTF16(unicode.BigEndian, unicode.UseBOM).NewDecoder().Bytes(data)
	}
	return data, nil
}
