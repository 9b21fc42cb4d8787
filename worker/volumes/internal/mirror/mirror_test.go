package mirror

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/needs"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func sh(t *testing.T, dir, script string) string {
	t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// onDisks runs a test on a file system without reflinks and on one with them.
func onDisks(t *testing.T, test func(t *testing.T, m *Mirror)) {
	t.Helper()
	t.Parallel()
	needs.Root(t, "mounts")
	for _, name := range []string{"ext4", "xfs"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			needs.Programs(t, "mkfs."+name)
			dir := t.TempDir()
			sh(t, dir, "truncate -s 320M image; mkfs."+name+" -q image; mkdir disk; mount -o loop image disk; mkdir disk/source")
			t.Cleanup(func() { must(t, unix.Unmount(dir+"/disk", unix.MNT_DETACH)) })
			test(t, &Mirror{Source: dir + "/disk/source", Target: dir + "/disk/target", TrustChangeTimes: true, CheckSpace: func(int64) error { return nil }})
		})
	}
}

// settle lets the files age by the kernel's clock, which cannot be faked.
func settle() { time.Sleep(margin + 50*time.Millisecond) }

func describe(t *testing.T, dir string) string {
	t.Helper()
	lines := []string{sh(t, dir, `{ find . ! -type s -printf '%p %y %m %U:%G %T@ %n %l\n'; find . -type f -size -1000M -exec cksum {} +; } | sort`)}
	first, buf := make(map[uint64]string), make([]byte, 100)
	must(t, filepath.WalkDir(dir, func(file string, _ fs.DirEntry, err error) error {
		var st unix.Stat_t
		if err := errors.Join(err, unix.Lstat(file, &st)); err != nil || kind(&st) == unix.S_IFSOCK {
			return err
		}
		lines = append(lines, fmt.Sprint(file[len(dir):], " ", st.Rdev, " ", first[st.Ino]))
		first[st.Ino] = file[len(dir):]
		for _, name := range []string{"user.a", "security.capability", "system.posix_acl_access", "system.posix_acl_default"} {
			if n, err := unix.Lgetxattr(file, name, buf); err == nil {
				lines = append(lines, fmt.Sprintf("%s=%x", name, buf[:n]))
			}
		}
		return nil
	}))
	return strings.Join(lines, "\n")
}

func finish(t *testing.T, m *Mirror) Stats {
	t.Helper()
	stats, err := m.Finish(t.Context())
	must(t, err)
	if got, want := describe(t, m.Target), describe(t, m.Source); got != want {
		t.Fatalf("the copy:\n%s\nthe source:\n%s", got, want)
	}
	return stats
}

func TestChangesBetweenPasses(t *testing.T) {
	const (
		acl        = "\x02\x00\x00\x00\x01\x00\x07\x00\xff\xff\xff\xff\x02\x00\x05\x00\x09\x00\x00\x00\x04\x00\x05\x00\xff\xff\xff\xff\x10\x00\x05\x00\xff\xff\xff\xff\x20\x00\x00\x00\xff\xff\xff\xff"
		capability = "\x01\x00\x00\x02\x00\x04\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00"
	)
	onDisks(t, func(t *testing.T, m *Mirror) {
		t.Helper()
		sh(t, m.Source, `mkdir a b acl dir ../outside; echo 1 >a/f; echo 2 >b/f; touch -r a/f b/f; mkfifo pipe; mknod null c 1 3
			for f in same gone stamped plain split joined program file socket dir/f; do echo $f >$f; done; ln split split2; ln -s ../outside link
			for f in mapped patched shrunk grown punched; do head -c 5000001 /dev/urandom >$f; done
			truncate -s 100G sparse; echo end >>sparse; chown -h 7:8 . program link; chmod 4755 program; touch -r stamped ../time`)
		must(t, unix.Setxattr(m.Source+"/acl", "system.posix_acl_default", []byte(acl), 0))
		must(t, unix.Setxattr(m.Source+"/program", "security.capability", []byte(capability), 0))
		must(t, unix.Setxattr(m.Source+"/grown", "user.a", []byte("x"), 0))
		f, err := os.OpenFile(m.Source+"/mapped", os.O_RDWR, 0)
		must(t, err)
		defer f.Close()
		page, err := unix.Mmap(int(f.Fd()), 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		must(t, err)
		defer func() { must(t, unix.Munmap(page)) }()
		page[0]++
		settle()
		must(t, m.CatchUp(t.Context()))
		same := sh(t, m.Target, "stat -c '%i %z' same")

		page[0]++
		sh(t, m.Source, `mv a c; mv b a; mv c b; rm -r gone link dir file socket; mkdir link file; echo x >link/f; ln -s ../outside dir
			echo STAMPED >stamped; touch -r ../time stamped; mv plain acl; echo x >acl/new; rm split2; echo other >split2; ln joined a/joined
			echo x | dd of=patched bs=1 seek=3000000 conv=notrunc; truncate -s 4097 shrunk; echo x >>grown; fallocate -p -o 1M -l 2M punched`)
		must(t, unix.Removexattr(m.Source+"/grown", "user.a"))
		must(t, unix.Mknod(m.Source+"/socket", unix.S_IFSOCK, 0))
		if stats := finish(t, m); stats.Reflink != strings.HasSuffix(t.Name(), "xfs") {
			t.Errorf("stats: %+v", stats)
		}
		if got := sh(t, m.Target, "stat -c '%i %z' same; ls ../outside; tail -c 4 sparse; du -m punched"); got != same+"end\n3\tpunched\n" {
			t.Errorf("got %q; the unchanged file was %q", got, same)
		}

		page[0]++ // the page may still be dirty
		finish(t, m)
		sh(t, m.Target, "echo SAME >same; touch -r ../source/same same; touch stray") // as after a power failure
		finish(t, &Mirror{Source: m.Source, Target: m.Target, TrustChangeTimes: true, CheckSpace: m.CheckSpace})
	})
}

func TestChangesDuringPasses(t *testing.T) {
	onDisks(t, func(t *testing.T, m *Mirror) {
		t.Helper()
		root, err := os.OpenRoot(m.Source)
		must(t, err)
		defer root.Close()
		name := func() string { return []string{"a", "b", "c", "a/a", "a/b", "b/a", "b/b", "a/a/a"}[rand.N(8)] }
		changes := []func() error{
			func() error { return root.Mkdir(name(), 0o755) },
			func() error { return root.WriteFile(name(), []byte(strings.Repeat(name(), rand.N(9000))), 0o644) },
			func() error { return root.Rename(name(), name()) },
			func() error { return root.Link(name(), name()) },
			func() error { return root.Symlink(m.Source+"/../outside", name()) },
			func() error { return root.Remove(name()) },
		}
		sh(t, m.Source, "mkdir ../outside; echo private >../outside/a")
		outside := describe(t, filepath.Dir(m.Source)+"/outside")
		for range 10 {
			changing, done := context.WithCancel(t.Context())
			go func() {
				defer done()
				for range 500 {
					_ = changes[rand.N(len(changes))]()
				}
			}()
			for changing.Err() == nil {
				must(t, m.CatchUp(t.Context()))
			}
			finish(t, m)
		}
		if got := describe(t, filepath.Dir(m.Source)+"/outside"); got != outside {
			t.Errorf("outside the copy: %s", got)
		}
	})
}

func TestInterruptedPass(t *testing.T) {
	m := &Mirror{Source: t.TempDir(), Target: t.TempDir(), noReflink: true}
	sh(t, m.Source, "head -c 9000000 /dev/urandom >f")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	m.CheckSpace = func(need int64) error {
		if need > 8e6 {
			return unix.ENOSPC
		}
		return nil
	}
	if _, err := m.Finish(ctx); !errors.Is(err, unix.ENOSPC) {
		t.Errorf("without space for the file: %v", err)
	}
	m.CheckSpace = func(int64) error { cancel(); return nil }
	if _, err := m.Finish(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("canceled within a file: %v", err)
	}
	finish(t, m)
}

func TestTreeThatCannotFitIsNotCopied(t *testing.T) {
	onDisks(t, func(t *testing.T, m *Mirror) {
		t.Helper()
		sh(t, m.Source, "for f in a b c; do head -c 1000000 /dev/urandom >$f; done")
		free := int64(2e6)
		m.CheckSpace = func(need int64) error {
			if need > free {
				return unix.ENOSPC
			}
			return nil
		}
		for range 2 {
			if err := m.CatchUp(t.Context()); errors.Is(err, unix.ENOSPC) != strings.HasSuffix(t.Name(), "ext4") {
				t.Errorf("with space for one file: %v", err)
			}
		}
		free = 4e6
		finish(t, m)
		free = 0 // an existing copy needs no more space
		finish(t, &Mirror{Source: m.Source, Target: m.Target, CheckSpace: m.CheckSpace})
	})
}

// BenchmarkUnchangedFiles measures the pause for 50,000 files that have not changed.
func BenchmarkUnchangedFiles(b *testing.B) {
	m := &Mirror{Source: b.TempDir(), Target: b.TempDir(), TrustChangeTimes: true, CheckSpace: func(int64) error { return nil }}
	if out, err := exec.Command("sh", "-ec", `cd "$0"; seq 50000 | xargs touch`, m.Source).CombinedOutput(); err != nil {
		b.Fatalf("%v: %s", err, out)
	}
	settle()
	if err := m.CatchUp(b.Context()); err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		if _, err := m.Finish(b.Context()); err != nil {
			b.Fatal(err)
		}
	}
}
