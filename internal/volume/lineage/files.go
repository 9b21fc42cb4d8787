package lineage

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/proto/backup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	markerInfix = ".recovered-"
	// A recovery raises the log index by at least minJump. A cluster sustains less than maxRate entries per second.
	minJump, maxRate = 1_000_000, 1000
)

// File is a scheduled backup of a cluster.
type File struct {
	backup.FileName
	SizeBytes int64
	// Line is the [ID] in the file's marker. It is empty if the file has no marker.
	Line string
}

// Marker returns the name of the empty file that assigns a backup to a line.
func Marker(name, line string) string { return name + markerInfix + line }

// Files returns the backups among the files of a destination, ordered by index. The argument has the sizes by name.
func Files(sizes map[string]int64) (files []File) {
	lines := make(map[string]string)
	for name := range sizes {
		marked, line, _ := strings.Cut(name, markerInfix)
		if _, err := time.Parse(idLayout, line); err == nil {
			lines[marked] = max(lines[marked], line)
		}
	}
	for name, size := range sizes {
		if parsed, ok := backup.ParseFileName(name); ok {
			files = append(files, File{parsed, size, lines[name]})
		}
	}
	slices.SortFunc(files, Compare)
	return files
}

// Compare orders the backups of a line from the oldest state to the newest. It compares log indexes before times,
// because a clock may be wrong.
func Compare(a, b File) int {
	return cmp.Or(strings.Compare(a.ClusterID, b.ClusterID), cmp.Compare(a.Index, b.Index), a.At.Compare(b.At))
}

// Origin returns the file's relation to a cluster with the given last recovery and log index.
func (f File) Origin(r *clusterpb.Recovery, index uint64) Origin {
	switch {
	case f.Line != "" && f.Line == ID(r), f.Line == "" && r.GetEpoch() <= f.Index && f.Index <= index:
		return Own
	case f.At.After(r.GetAt().AsTime()):
		return Other
	}
	return Inherited
}

// Line has the backups that one copy of a cluster has stored.
type Line struct {
	// Start is the time of the recovery. It is in 1970 for the original cluster.
	Start time.Time
	// Files is ordered by [Compare], and is not empty.
	Files []File
	id    string
}

// Newest returns the file with the newest state.
func (l *Line) Newest() File { return l.Files[len(l.Files)-1] }

// Recovered reports whether a recovery has started the line.
func (l *Line) Recovered() bool { return l.Start.Year() > time.Unix(0, 0).UTC().Year() }

// Lines divides the ordered files of one cluster into lines. Files without a marker are divided where the index jumps.
func Lines(files []File) (lines []*Line) {
	var l *Line
	for _, f := range files {
		switch i := slices.IndexFunc(lines, func(l *Line) bool { return l.id == f.Line }); {
		case f.Line != "" && i >= 0:
			l = lines[i]
		case l == nil || f.Line != "" && l.id != "" || jumps(l.Newest(), f):
			// An epoch is the time of its recovery in microseconds, unless the clock was behind.
			l = &Line{Start: time.UnixMicro(min(int64(f.Index), f.At.UnixMicro())).UTC()}
			lines = append(lines, l)
		}
		if start, err := time.Parse(idLayout, f.Line); err == nil {
			l.id, l.Start = f.Line, start
		}
		l.Files = append(l.Files, f)
	}
	return lines
}

func jumps(from, to File) bool {
	return to.Index-from.Index >= minJump+maxRate*uint64(to.At.Sub(from.At).Abs()/time.Second)
}

// Heads returns the lines that a restore must choose from, oldest first. There is only one if all other lines had
// ended before the last recovery.
func Heads(lines []*Line) []*Line {
	if len(lines) == 0 {
		return nil
	}
	byStart := func(a, b *Line) int { return a.Start.Compare(b.Start) }
	sorted := slices.SortedStableFunc(slices.Values(lines), byStart)
	// The two differ only if a clock was wrong, or if both lines have the same epoch.
	latest, highest := sorted[len(sorted)-1], lines[len(lines)-1]
	return slices.DeleteFunc(sorted, func(l *Line) bool {
		return l != latest && l != highest && !slices.ContainsFunc(l.Files, func(f File) bool { return f.At.After(latest.Start) })
	})
}
