package lineage

import (
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

const seriesInfix = "@"

// SeriesID returns the ID of a new series of volume backups. copyID identifies the volume's copy.
func SeriesID(copyID string, r *clusterpb.Recovery) string {
	return strings.TrimSuffix(copyID+seriesInfix+ID(r), seriesInfix)
}

// Continued reports whether a series has a recorded backup since the last recovery, which proves that the cluster has
// the volume's copy.
func Continued(series *clusterpb.BackupSeries, r *clusterpb.Recovery) bool {
	return series.GetStatus().GetLastSuccess().GetAt().AsTime().After(r.GetAt().AsTime())
}

// Origins returns the origin of each backup of a volume, by ID. list is ordered by time. current has the IDs of the
// series whose copies are current.
func Origins(r *clusterpb.Recovery, set *clusterpb.BackupSet, current map[string]bool, list []*nodepb.RepositoryBackup) map[string]Origin {
	h := history{recovery: r, known: make(map[string]*clusterpb.BackupSeries), spans: make(map[string]span)}
	for _, series := range set.GetSeries() {
		h.known[series.GetId()] = series
		h.lastCopy = later(h.lastCopy, series.GetCreatedAt().AsTime())
	}
	for _, b := range list {
		s, seen := h.spans[b.GetSeries()]
		if s.last = b.GetAt().AsTime(); !seen {
			s.first = s.last
		}
		if h.spans[b.GetSeries()] = s; h.known[b.GetSeries()] != nil {
			h.lastKnown = s.last
		}
	}
	origins := make(map[string]Origin, len(list))
	for _, b := range list {
		switch series := h.known[b.GetSeries()]; {
		case b.GetImageDigest() != "": // all lines share the backup of a digest
		case series == nil:
			origins[b.GetId()] = h.ofUnknown(b.GetSeries())
		case series.GetIndex() >= r.GetEpoch() || Continued(series, r):
		case !current[series.GetId()] && b.GetAt().AsTime().After(r.GetAt().AsTime()):
			origins[b.GetId()] = Other
		default:
			origins[b.GetId()] = Inherited
		}
	}
	return origins
}

type span struct{ first, last time.Time }

// history relates the series in a repository to those in the state.
type history struct {
	recovery *clusterpb.Recovery
	known    map[string]*clusterpb.BackupSeries
	spans    map[string]span
	// lastCopy is when the newest known copy was created. lastKnown is the newest backup of any known series.
	lastCopy, lastKnown time.Time
}

// ofUnknown returns the origin of a series that the state does not have. The state drops old series, and a restored
// state lacks the later ones.
func (h history) ofUnknown(id string) Origin {
	copyID, line, _ := strings.Cut(id, seriesInfix)
	isLine := func(at *timestamppb.Timestamp) bool { return at.AsTime().Format(idLayout) == line }
	s := h.spans[id]
	parallel := s.last.After(h.recovery.GetAt().AsTime()) || h.lastKnown.After(s.first)
	switch {
	case line != "" && line == ID(h.recovery):
		return Own
	case h.known[SeriesID(copyID, h.recovery)] != nil:
		return Inherited
	case line != "" && !slices.ContainsFunc(h.recovery.GetEarlier(), isLine):
		return Other
	case len(h.known) > 0 && s.last.After(h.lastCopy) && parallel: // a dropped series ends before the next copy
		return Other
	case h.recovery == nil:
		return Own
	}
	return Inherited
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
