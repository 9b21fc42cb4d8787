package backup

import (
	"fmt"
	"strconv"
	"time"

	"github.com/muster/muster/internal/lazyregexp"
)

const (
	// FilePrefix starts the name of every scheduled backup.
	FilePrefix = "muster-"
	// FileSuffix ends the name of every scheduled backup.
	FileSuffix = ".age"
	// nameTime is ISO 8601's basic format, which has no colon and sorts as text.
	nameTime = "20060102T150405Z"
)

var fileName = lazyregexp.New(`^muster-([\w-]+)-(\w+)-(\d+)\.age$`)

// FileName contains the parts of the name of a scheduled backup.
type FileName struct {
	ClusterID string
	// At is the start of the backup, and Index is the raft log index of its state.
	At    time.Time
	Index uint64
}

// String returns muster-CLUSTER-TIME-INDEX.age.
func (n FileName) String() string {
	return fmt.Sprintf("%s%s-%s-%d%s", FilePrefix, n.ClusterID, n.At.UTC().Format(nameTime), n.Index, FileSuffix)
}

// ParseFileName accepts only the exact names that [FileName.String] returns.
func ParseFileName(name string) (n FileName, ok bool) {
	parts := fileName().FindStringSubmatch(name)
	if parts == nil {
		return n, false
	}
	n.ClusterID = parts[1]
	n.At, _ = time.Parse(nameTime, parts[2]) // the comparison below detects an error
	n.Index, _ = strconv.ParseUint(parts[3], 10, 64)
	return n, n.String() == name
}
