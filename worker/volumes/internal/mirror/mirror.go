// Package mirror keeps a local copy of a directory tree up to date. It preserves what package archive preserves, and
// also holes. The source is not trusted: a container may change it during a pass. See ../../DESIGN.md.
package mirror

import (
	"cmp"
	"context"
	"maps"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/worker/internal/treesize"
)

// margin is how long before a pass a file must have changed to count as copied by that pass. It covers the resolution
// of timestamps, and asynchronous writes, which set the change time when they are submitted.
const margin = 2 * time.Second

// Mirror copies Source to Target in passes. A file that is already equal keeps its inode. The first pass compares every
// file, so Target may be in any state. Passes must not overlap.
type Mirror struct {
	// Target is created if necessary. Other processes must not write to it.
	Source, Target string
	// TrustChangeTimes is true if a write to a clean page through mmap(2) updates the change time in Source.
	TrustChangeTimes bool
	// CheckSpace returns an error if Target must not grow by that many bytes.
	CheckSpace func(bytes int64) error

	// A file is up to date if it has not changed since the last live pass started, and its directory is in dirs.
	started time.Time
	dirs    map[inode]inode // the source of each target directory

	noReflink bool
}

// Stats describes the source as a pass found it.
type Stats struct {
	// Bytes is the disk usage of the regular files.
	Bytes int64
	// Reflink is true if Target shares its blocks with Source.
	Reflink bool
}

type inode struct{ dev, ino uint64 }

func inodeOf(st *unix.Stat_t) inode { return inode{st.Dev, st.Ino} }

// CatchUp copies a source that is in use, to shorten the next pass. The result is not consistent.
func (m *Mirror) CatchUp(ctx context.Context) error {
	_, err := m.run(ctx, true)
	return err
}

// Finish makes Target equal to a source that no process changes. It does not sync Target.
func (m *Mirror) Finish(ctx context.Context) (Stats, error) { return m.run(ctx, false) }

func (m *Mirror) run(ctx context.Context, live bool) (Stats, error) {
	p := &pass{
		Mirror: m, live: live, now: time.Now(), known: m.dirs, visited: make(map[inode]inode),
		links: make(map[inode]link), taken: make(map[inode]bool), buf: make([]byte, maxXattr),
	}
	m.dirs = nil // a failed pass leaves files half copied
	if setBack := p.now.Sub(m.started) - p.now.Round(0).Sub(m.started); !m.TrustChangeTimes || setBack > margin/4 {
		p.known = nil
	}
	if err := p.copyRoot(ctx); err != nil {
		return Stats{}, err
	}
	if live {
		m.started = p.now
	} else { // this pass has left pages dirty, so it proves nothing about later writes
		maps.DeleteFunc(p.visited, func(target, source inode) bool { return p.known[target] != source })
	}
	m.dirs = p.visited
	return Stats{Bytes: p.bytes, Reflink: p.bytes > 0 && !m.noReflink}, nil
}

// checkTreeFits checks the space for a copy without reflinks. Each attempt would otherwise fill the disk before it fails.
func (m *Mirror) checkTreeFits(ctx context.Context) error {
	want, errSource := treesize.Of(ctx, m.Source)
	have, errTarget := treesize.Of(ctx, m.Target)
	if err := cmp.Or(errSource, errTarget); err != nil || want <= have {
		return err
	}
	return m.CheckSpace(want - have)
}

// pass is the state of one walk.
type pass struct {
	*Mirror

	live           bool
	now            time.Time
	root           *os.Root        // Target
	known, visited map[inode]inode // Mirror.dirs before and after the pass
	links          map[inode]link  // by source file with several names
	taken          map[inode]bool  // the target files with several names that have been matched with a source
	bytes          int64
	buf            []byte
}

// link is the first copy of a file with several names.
type link struct {
	path   string
	target inode
}

// settled reports whether a file's last change was complete at time t.
func settled(st *unix.Stat_t, t time.Time) bool {
	return time.Unix(st.Ctim.Unix()).Before(t.Add(-margin))
}
