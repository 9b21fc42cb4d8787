// Package file defines the shared rules of secrets and configs, and their differences. Both are files that the
// cluster stores for services. They are one object type, so that each layer needs only one package for both.
package file

import (
	"cmp"
	"path"
	"slices"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// The kinds of files.
const (
	Secret = clusterpb.FileKind_FILE_KIND_SECRET
	Config = clusterpb.FileKind_FILE_KIND_CONFIG
)

// DefaultMode is the default permission mode of a secret or config in a container.
const DefaultMode = 0o444

// DriverTimeout is how long a secret's driver may take to respond.
const DriverTimeout = 10 * time.Second

// Word returns the user-facing name of a kind: "secret" or "config".
func Word(kind clusterpb.FileKind) string {
	if kind == Config {
		return "config"
	}
	return "secret"
}

// Name returns the kind and name for display: "secret db-password".
func Name(f interface {
	GetKind() clusterpb.FileKind
	GetName() string
},
) string {
	return Word(f.GetKind()) + " " + f.GetName()
}

const maxSecretSize, maxConfigSize = 500 << 10, 1000 << 10

// MaxSize returns the maximum size of a secret or config, in bytes. The limits are Docker's.
func MaxSize(kind clusterpb.FileKind) int {
	if kind == Config {
		return maxConfigSize
	}
	return maxSecretSize
}

// Present returns the newest revision of a secret or config.
func Present(f *clusterpb.File) *clusterpb.FileRevision {
	if n := len(f.GetRevisions()); n > 0 {
		return f.GetRevisions()[n-1]
	}
	return nil
}

// Path returns the path of a secret or config inside the container.
func Path(ref *clusterpb.FileReference) string {
	at := cmp.Or(ref.GetTarget(), ref.GetName())
	switch {
	case path.IsAbs(at):
		return path.Clean(at)
	case ref.GetKind() == Config:
		return path.Join("/", at)
	}
	return path.Join("/run/secrets", at)
}

// Mode returns the permission mode of a secret or config inside the container.
func Mode(ref *clusterpb.FileReference) uint32 {
	if ref.Mode == nil {
		return DefaultMode
	}
	return ref.GetMode()
}

// Resolved returns the revision in list that a spec's reference resolves to, or nil.
func Resolved(list []*clusterpb.ResolvedFile, ref *clusterpb.FileReference) *clusterpb.ResolvedFile {
	i := slices.IndexFunc(list, func(r *clusterpb.ResolvedFile) bool {
		return r.GetKind() == ref.GetKind() && r.GetName() == ref.GetName()
	})
	if i < 0 {
		return nil
	}
	return list[i]
}

// Reference returns a reference with the kind and the name of a revision.
func Reference(r *clusterpb.ResolvedFile) *clusterpb.FileReference {
	return &clusterpb.FileReference{Kind: r.GetKind(), Name: r.GetName()}
}

// Same reports whether both lists have the same revisions, in any order.
func Same(a, b []*clusterpb.ResolvedFile) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(r *clusterpb.ResolvedFile) bool { return !Has(b, r.GetFileId(), r.GetRevision()) })
}

// Has reports whether a revision of a file is in the list.
func Has(list []*clusterpb.ResolvedFile, fileID string, revision uint64) bool {
	return slices.ContainsFunc(list, func(r *clusterpb.ResolvedFile) bool { return r.GetFileId() == fileID && r.GetRevision() == revision })
}
