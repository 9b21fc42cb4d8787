// Package file knows what secrets and configs have in common, which are files
// that the cluster keeps for services, and what tells them apart.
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

// DefaultMode is what the owner, the group and others may do with a file of a
// container for which nothing else is said.
const DefaultMode = 0o444

// DriverTimeout is how long the driver of a secret may take to answer.
const DriverTimeout = 10 * time.Second

// Word is what people call a file of the kind.
func Word(kind clusterpb.FileKind) string {
	if kind == Config {
		return "config"
	}
	return "secret"
}

// Name names a file as people do: "secret db-password".
func Name(f interface {
	GetKind() clusterpb.FileKind
	GetName() string
},
) string {
	return Word(f.GetKind()) + " " + f.GetName()
}

// MaxSize is how large a file of the kind may be, in bytes: Docker's limits.
func MaxSize(kind clusterpb.FileKind) int {
	if kind == Config {
		return 1000 << 10
	}
	return 500 << 10
}

// Present is the newest revision of a file.
func Present(f *clusterpb.File) *clusterpb.FileRevision {
	if n := len(f.GetRevisions()); n > 0 {
		return f.GetRevisions()[n-1]
	}
	return nil
}

// Path is where a container finds a file.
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

// Mode is who may do what with a file in a container.
func Mode(ref *clusterpb.FileReference) uint32 {
	if ref.Mode == nil {
		return DefaultMode
	}
	return ref.GetMode()
}

// Resolved returns the revision that tasks have of a file which their spec names,
// or nil.
func Resolved(list []*clusterpb.ResolvedFile, ref *clusterpb.FileReference) *clusterpb.ResolvedFile {
	i := slices.IndexFunc(list, func(r *clusterpb.ResolvedFile) bool {
		return r.GetKind() == ref.GetKind() && r.GetName() == ref.GetName()
	})
	if i < 0 {
		return nil
	}
	return list[i]
}

// Same reports whether both lists have the same revisions, in any order.
func Same(a, b []*clusterpb.ResolvedFile) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(r *clusterpb.ResolvedFile) bool { return !Has(b, r.GetFileId(), r.GetRevision()) })
}

// Has reports whether a revision of a file is in the list.
func Has(list []*clusterpb.ResolvedFile, fileID string, revision uint64) bool {
	return slices.ContainsFunc(list, func(r *clusterpb.ResolvedFile) bool { return r.GetFileId() == fileID && r.GetRevision() == revision })
}
