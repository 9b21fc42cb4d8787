// Package rpcerror carries errors over gRPC: containerd/errdefs kinds on both sides, gRPC codes on
// the wire, and plain one-line messages.
//
// It is the only package that deals with gRPC codes. Handlers return errdefs kinds and callers test
// for them; neither sees "rpc error: code = …".
package rpcerror
