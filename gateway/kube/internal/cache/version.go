package cache

import (
	"fmt"
	"strconv"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// Version is a resourceVersion. Its leading digits are a raft index, and its last three digits encode a distance back
// from that index. A watcher at this version has received every change up to index - distance, and no change after
// index. The last three digits are 999 - distance, so that later versions are greater. See ../../DESIGN.md.
type Version uint64

const (
	versionBase = 1000
	// Distances are clamped to maxDistance. The true distance is then unknown, so a watch cannot resume from such a
	// version.
	maxDistance = versionBase - 1
)

// VersionAt returns the version of the complete state at a raft index.
func VersionAt(index uint64) Version { return versionBetween(index, index) }

func versionBetween(complete, index uint64) Version {
	return Version(index*versionBase + maxDistance - min(index-complete, maxDistance))
}

func unresumable(index uint64) Version { return Version(index * versionBase) }

// ParseVersion parses a resourceVersion. It returns 0 for "" and "0". The error is a BadRequest status.
func ParseVersion(s string) (Version, error) {
	if s == "" {
		return 0, nil
	}
	n, err := strconv.ParseUint(s, 10, 64)
	if err != nil {
		return 0, apierrors.NewBadRequest(fmt.Sprintf("invalid resource version: %v", err))
	}
	return Version(n), nil
}

// Index returns the raft index of the latest change that v can include.
func (v Version) Index() uint64 { return uint64(v) / versionBase }

// complete returns the raft index up to which v includes every change, or 0 if that index is unknown.
func (v Version) complete() uint64 {
	distance := maxDistance - uint64(v)%versionBase
	if distance == maxDistance || distance > v.Index() {
		return 0
	}
	return v.Index() - distance
}

func (v Version) String() string { return strconv.FormatUint(uint64(v), 10) }
