package delta

import (
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/needs"
)

const page = 8 << 10

// TestRoundSizeFollowsChange allows 2% and 600 bytes on top of the changed bytes.
func TestRoundSizeFollowsChange(t *testing.T) {
	p := newPair(t)
	p.write("table", 0, 512*page)
	p.write("wal/1", 0, 128*page)
	p.write("log", 0, 16*page)
	for i := range 300 {
		p.write(fmt.Sprint("small/", i), 0, 100)
	}
	p.round()
	for _, tt := range []struct {
		name    string
		changed int
		change  func()
	}{
		{"idle", 0, func() {}},
		{"one page", page, func() { p.write("table", 7*page, page) }},
		{"every fourth page", 128 * page, func() {
			for i := range int64(128) {
				p.write("table", 4*i*page, page)
			}
		}},
		{"append", page, func() { p.write("table", 512*page, page) }},
		{"rename", 0, func() { must(t, os.Rename(p.at("wal/1"), p.at("wal/2"))) }},
		{"recycled segment", 40 * page, func() { p.recreate("wal/2", "wal/3"); p.write("wal/3", 0, 40*page) }},
		{"rotated log", page, func() { p.recreate("log", "log.1"); p.write("log", 0, page) }},
		{"new file with the header of another", page, func() {
			table, err := os.ReadFile(p.at("table"))
			must(t, err, writeAt(p.at("a"), 0, table[:page]))
		}},
		{"mode", 0, func() { must(t, os.Chmod(p.at("table"), 0o600)) }},
		{"hard link", 0, func() { must(t, os.Link(p.at("table"), p.at("link"))) }},
		{"zeros", 0, func() { must(t, writeAt(p.at("table"), 100*page, make([]byte, 100*page))) }},
		{"truncate", 0, func() { must(t, os.Truncate(p.at("table"), 10*page)) }},
		{"remove", 0, func() { must(t, os.Remove(p.at("small/150"))) }},
	} {
		tt.change()
		if sent := p.round(); sent > tt.changed*102/100+600 {
			t.Errorf("%s: sent %d bytes for %d changed bytes", tt.name, sent, tt.changed)
		}
		p.expect(p.tree())
	}
}

func TestRoundsSurviveAnUpgradeOrDowngradeOfTheReplica(t *testing.T) {
	for name, tt := range map[string]struct {
		before, after bool
		magic         string
		maxPages      int
	}{
		"same":      {true, true, keyedMagic, 2},
		"upgrade":   {false, true, magic, 2},
		"downgrade": {true, false, magic, 130},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t)
			p.source.Keyed = tt.before
			p.write("table", 0, 128*page)
			p.round()
			p.source.Keyed = tt.after
			for _, maxPages := range []int{tt.maxPages, 2} {
				p.write("table", 7*page, page)
				if got := string(p.send()[:len(magic)]); got != tt.magic {
					t.Errorf("the stream starts with %q, want %q", got, tt.magic)
				}
				if sent := p.round(); sent > maxPages*page {
					t.Errorf("sent %d bytes, want at most %d pages", sent, maxPages)
				}
				p.expect(p.tree())
			}
		})
	}
}

func TestHolesAreNeitherReadNorStored(t *testing.T) {
	p := newPair(t)
	p.write("sparse", 1<<40, 4)
	sent := p.round()
	p.write("sparse", 1<<39, 4)
	sent += p.round()
	var st unix.Stat_t
	must(t, unix.Stat(object(1).in(p.replica.path(objectsDir)), &st))
	if sent > 1000 || st.Size != 1<<40+4 || st.Blocks > 512 {
		t.Errorf("sent %d bytes, and stored %d bytes in %d sectors", sent, st.Size, st.Blocks)
	}
}

func TestOnlyUnsettledFilesAreReread(t *testing.T) {
	for _, settled := range []bool{false, true} {
		p := newPair(t)
		if settled {
			p.source.Settled = time.Now().Add(time.Hour)
		}
		p.write("table", 0, 2*maxInline)
		p.round()
		watch, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
		must(t, err)
		defer unix.Close(watch)
		_, err = unix.InotifyAddWatch(watch, p.at("table"), unix.IN_ACCESS)
		must(t, err)
		p.round()
		if n, _ := unix.Read(watch, make([]byte, 1024)); n > 0 == settled {
			t.Errorf("settled: %v, reread: %v", settled, n > 0)
		}
		p.write("table", 2*maxInline, page)
		if sent := p.round(); sent > 2*page {
			t.Errorf("sent %d bytes for one page", sent)
		}
		p.expect(p.tree())
	}
}

// writerFunc discards the data, and calls the function for each write.
type writerFunc func()

func (f writerFunc) Write(p []byte) (int, error) {
	f()
	return len(p), nil
}

// stream performs a round without buffering it, and calls during for each write of the source.
func (p *pair) stream(during writerFunc) {
	p.Helper()
	base, err := p.replica.Base()
	must(p, err)
	r, w := io.Pipe()
	defer r.Close()
	go func() { w.CloseWithError(p.source.Send(p.Context(), io.MultiWriter(w, during), base)) }()
	version, err := p.replica.Receive(p.Context(), r)
	must(p, err)
	must(p, p.replica.Commit(version))
}

func TestNextRoundRepairsWritesDuringRound(t *testing.T) {
	p := newPair(t)
	size := int64(4 << 20)
	p.write("table", 0, int(size))
	p.stream(func() {
		size -= 100_001
		_ = os.Truncate(p.at("table"), size)
		_ = writeAt(p.at("table"), size/4, p.noise(page))
	})
	p.round()
	p.expect(p.tree())
}

// TestSeededTrees applies random operations to a tree, and loses some of the rounds.
func TestSeededTrees(t *testing.T) {
	seed, err := strconv.ParseUint(os.Getenv("MUSTER_TEST_SEED"), 10, 64)
	if err != nil {
		seed = rand.Uint64()
	}
	t.Logf("MUSTER_TEST_SEED=%d", seed)
	p, random, outside := newPair(t), rand.New(rand.NewPCG(seed, 0)), t.TempDir()
	must(t, writeAt(filepath.Join(outside, "secret"), 0, []byte("secret")))
	untouched := listing(t, outside)
	name := func() string {
		return p.at([]string{"a", "b", "c", "odd\n\xff", "a/a", "a/b", "b/a", "a/a/a"}[random.IntN(8)])
	}
	size := func() int64 {
		return random.Int64N(2<<random.IntN(7))*blockSize + random.Int64N(2)*random.Int64N(blockSize)
	}
	write := func() error { return writeAt(name(), size(), p.noise(int(size()))) }
	operations := []func() error{
		write, write, write, write,
		func() error { return writeAt(name(), size(), make([]byte, size())) },
		func() error { return os.Truncate(name(), size()) },
		func() error { return os.Mkdir(name(), 0o750) },
		func() error { return os.Remove(name()) },
		func() error { return os.RemoveAll(p.at("a")) },
		func() error { return os.Rename(name(), name()) },
		func() error {
			return unix.Renameat2(unix.AT_FDCWD, name(), unix.AT_FDCWD, name(), unix.RENAME_EXCHANGE)
		},
		func() error { return os.Link(name(), name()) },
		func() error { return os.Symlink(filepath.Join(outside, "missing"), name()) },
		func() error { return unix.Mkfifo(name(), 0o600) },
		func() error { return unix.Mknod(name(), unix.S_IFCHR|0o600, int(unix.Mkdev(1, 3))) },
		func() error { return unix.Chmod(name(), 0o700|random.Uint32N(0o10000)) },
		func() error { return os.Lchown(name(), random.IntN(3e6), random.IntN(3e6)) },
		func() error { return os.Chtimes(name(), time.Time{}, time.Unix(-5, 7)) },
		func() error { return unix.Lsetxattr(name(), "user.a", p.noise(random.IntN(3)), 0) },
		func() error { return unix.Lremovexattr(name(), "user.a") },
		func() error {
			return unix.Lsetxattr(name(), "security.capability", append([]byte{1, 0, 0, 2, 0, 4}, make([]byte, 14)...), 0)
		},
	}
	must(t, os.Symlink(outside, p.at("outside")))
	p.round()
	want := p.tree()
	for range 60 {
		for range random.IntN(20) {
			_ = operations[random.IntN(len(operations))]() // many do not apply to the type of file
		}
		if random.IntN(4) == 0 {
			_, err := p.receive(p.send())
			must(t, err)
		} else {
			p.round()
			want = p.tree()
		}
		p.expect(want)
	}
	if indexes, _ := os.ReadDir(p.source.Index); len(indexes) > 2 || fmt.Sprint(listing(t, outside)) != fmt.Sprint(untouched) {
		t.Errorf("the source keeps %d indexes; outside the tree: %q", len(indexes), listing(t, outside))
	}
}

func TestBulkMemoryIsIndependentOfData(t *testing.T) {
	needs.Bulk(t)
	peak := func(scale int64) (most uint64) {
		p := newPair(t)
		for i := range 1000 * scale {
			p.write(fmt.Sprint("small/", i), 0, 10)
			p.write("table", i*page, page)
		}
		p.stream(func() {})
		p.write("table", 0, page)
		p.write("table", 990*scale*page, 1<<20)
		p.stream(func() {
			var m runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&m)
			most = max(most, m.HeapAlloc)
		})
		p.expect(p.tree())
		return most
	}
	if small, large := peak(1), peak(10); large > small+512<<10 {
		t.Errorf("the heap grows from %d to %d bytes with ten times the data", small, large)
	}
}

// BenchmarkRound sends 5,000 scattered pages of a 1 GiB file, without the network and the disk flushes.
func BenchmarkRound(b *testing.B) {
	const pages = 5000
	p, random := newPair(b), rand.New(rand.NewPCG(1, 1))
	for i := range int64(1024) {
		p.write("table", i<<20, 1<<20)
	}
	p.stream(func() {})
	for b.Loop() {
		for _, i := range random.Perm(1 << 30 / page)[:pages] {
			p.write("table", int64(i)*page, page)
		}
		b.ReportMetric(float64(p.round())/(pages*page), "sent/changed")
	}
}
