package format

import (
	"fmt"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// The state formats.
const (
	// First is the format of clusters that do not record one.
	First uint32 = 1
	// Second adds role changes, CA rotation, encryption at rest, backups and users.
	Second uint32 = 2
	// Third adds the fields that testdata/3.txt lists, and the unit d in schedules.
	Third uint32 = 3
	// Fourth adds the fields that testdata/4.txt lists.
	Fourth uint32 = 4
	// Fifth adds the fields that testdata/5.txt lists.
	Fifth uint32 = 5
	// Sixth adds the fields that testdata/6.txt lists.
	Sixth uint32 = 6
	// Seventh adds the fields that testdata/7.txt lists.
	Seventh uint32 = 7
	// Newest is the newest format that this binary reads. New clusters start with it.
	Newest = Seventh
)

// Of returns the state format of a cluster; First for nil.
func Of(c *clusterpb.Cluster) uint32 { return max(c.GetFormat(), First) }

// Require returns an error of kind FailedPrecondition if the cluster's format is older than the needed format. The
// "feature" argument is the subject of the message, such as "autolock".
func Require(c *clusterpb.Cluster, needed uint32, feature string) error {
	if Of(c) >= needed {
		return nil
	}
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
		`%s needs state format %d, but the cluster has format %d: upgrade all nodes, then run "muster swarm upgrade --finalize"`,
		feature, needed, Of(c)))
}

// UnreadableError reports that a version of muster is too old for a state. Its kind is
// FailedPrecondition.
type UnreadableError struct {
	reader     string
	reads, has uint32
}

// Error implements error.
func (e *UnreadableError) Error() string {
	return fmt.Sprintf("the cluster has state format %d, but %s reads only up to format %d: install a newer version of muster",
		e.has, e.reader, e.reads)
}

// Unwrap returns the kind of the error.
func (*UnreadableError) Unwrap() error { return errdefs.ErrFailedPrecondition }

// CheckReader returns an [UnreadableError] if a binary is too old for a state. The arguments are the binary's name
// for the message, the newest format that the binary supports, and the format of the state. A format of 0 means
// First.
func CheckReader(reader string, reads, has uint32) error {
	if reads = max(reads, First); reads < has {
		return &UnreadableError{reader, reads, has}
	}
	return nil
}

// CheckReadable is CheckReader for this binary.
func CheckReadable(has uint32) error { return CheckReader("this program", Newest, has) }
