// Package rpcerror carries errors over gRPC: containerd/errdefs kinds on both sides, gRPC codes on
// the wire, and plain one-line messages. The [call.Reason] of an error travels as a google.rpc.ErrorInfo.
//
// It is the only package that deals with gRPC codes. Handlers return errdefs kinds and callers test
// for them; neither sees "rpc error: code = …".
package rpcerror
