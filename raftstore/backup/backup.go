// Package backup converts between a state and the archive format of proto/backup.
package backup

import (
	"io"
	"iter"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/kube/kubename"
	archive "github.com/muster/muster/proto/backup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/raftstore/state"
)

// Origin holds the manifest fields that are not derived from the state; see [archive.Manifest].
type Origin struct {
	Time                    time.Time
	Hostname, MusterVersion string
	Stale                   bool
}

// Write writes an archive of the entire state, with its keys and secrets in clear text. It returns FailedPrecondition
// for a state without a cluster.
func Write(to io.Writer, s *state.State, o Origin) error {
	if s.Cluster() == nil {
		return errdefs.ErrFailedPrecondition.WithMessage("this manager has not received the cluster's state yet")
	}
	return archive.Write(to, manifestOf(s, o), func(w io.Writer) error { return state.WriteSnapshot(w, s) })
}

func manifestOf(s *state.State, o Origin) archive.Manifest {
	return archive.Manifest{
		ClusterID: s.Cluster().GetId(), Index: s.Index, StateFormat: format.Of(s.Cluster()),
		CreatedAt: o.Time.UTC(), Hostname: o.Hostname, MusterVersion: o.MusterVersion, Stale: o.Stale,
		Unprotected: archive.UnprotectedOf(Unprotected(s)),
		Objects: archive.Counts{
			Nodes: count(s.Nodes()), Services: count(s.Services()), Tasks: count(s.Tasks()),
			Networks: count(s.Networks()), Volumes: count(s.Volumes()), Stacks: count(state.Stacks(s)), Users: count(state.UsersOf(s).All()),
			Secrets: countFiles(s, clusterpb.FileKind_FILE_KIND_SECRET, "secrets"), Configs: countFiles(s, clusterpb.FileKind_FILE_KIND_CONFIG, "configmaps"),
		},
	}
}

// countFiles counts secrets or configs together with the Kubernetes objects of the corresponding resource. It skips the
// copies of those objects that workloads mount.
func countFiles(s *state.State, kind clusterpb.FileKind, resource string) int {
	n := count(state.DocumentsOf(s, resource))
	for f := range s.Files(kind) {
		if kubename.Owner(f.GetSpec().GetLabels()) == "" {
			n++
		}
	}
	return n
}

func count[T any](objects iter.Seq[T]) (n int) {
	for range objects {
		n++
	}
	return n
}

// Read reads and verifies an entire archive. The returned state has a cluster and its secrets.
//
// Errors of the reader are returned unchanged. Read returns FailedPrecondition if the backup needs
// a newer version of muster, and InvalidArgument for any other defect.
func Read(from io.Reader) (*state.State, archive.Manifest, error) {
	return read(from, state.ReadSnapshot)
}

// ReadHead is like [Read], but decodes only the objects that [state.ReadSnapshotHead] reads. It is
// much faster, and still verifies the checksum of the entire archive.
func ReadHead(from io.Reader) (*state.State, archive.Manifest, error) {
	return read(from, state.ReadSnapshotHead)
}

func read(from io.Reader, decode func(io.Reader) (*state.State, error)) (*state.State, archive.Manifest, error) {
	var s *state.State
	m, err := archive.Read(from, func(m archive.Manifest, snapshot io.Reader) (err error) {
		if err := format.CheckReadable(m.StateFormat); err != nil {
			return err
		}
		if s, err = decode(snapshot); err != nil {
			return unusable(err.Error())
		}
		return check(s, m)
	})
	if err != nil {
		return nil, archive.Manifest{}, err
	}
	return s, m, nil
}

// check verifies that the state matches the manifest that "backup inspect" shows.
func check(s *state.State, m archive.Manifest) error {
	switch {
	case s.Cluster() == nil || s.Secrets() == nil:
		return unusable("it contains no cluster")
	case s.Cluster().GetId() != m.ClusterID || s.Index != m.Index || format.Of(s.Cluster()) != m.StateFormat:
		return unusable("it does not match the manifest")
	}
	return nil
}

func unusable(reason string) error {
	return errdefs.ErrInvalidArgument.WithMessage("the state in the backup cannot be used: " + reason)
}
