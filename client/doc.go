// Package client is the Go client of muster's gRPC API. The muster command, the Engine API and the
// dashboard use it.
//
// [Connect] reaches a cluster through the local daemon's socket, over ssh, or with a context through
// the managers' control port. [Client] returns the generated gRPC clients. On its connection:
//
//   - A call that needs the leader waits for an election, for up to 30 s. With a context that lists
//     several managers, it fails over to the next one.
//   - Every write that the leader handles carries a request ID, so a retry after a lost response is
//     applied only once.
//   - Errors have the kinds of [github.com/containerd/errdefs], such as errdefs.IsNotFound. Package
//     [github.com/muster/muster/proto/call] reports more specific reasons. Do not match on error text.
//
// The functions of this package cover the operations that take more than one call: lists with several
// pages ([ListServices], [EachTask]), read-modify-write ([Update]), streams that resume after a leader
// change ([FollowEvents], [FollowLogs]) and the wait for a rollout ([Wait]). They accept the generated
// interfaces, so a test can pass a fake.
//
// The package builds on Linux, macOS and Windows.
package client
