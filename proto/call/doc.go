// Package call defines the conventions shared by all RPCs in a cluster: each method's effect,
// allowed callers and serving node, as declared in its proto file; the caller's identity; the
// deduplication of retried writes; and the reasons of errors.
package call

// MaxMessage is the largest message, in bytes, that clients and servers accept. It fits the full
// assignments of a large cluster. Lists are paginated (proto/page).
const MaxMessage = 64 << 20
