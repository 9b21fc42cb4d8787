package hostwatch

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/internal/finding"
)

const (
	conntrackCount, conntrackMax = "proc/sys/net/netfilter/nf_conntrack_count", "proc/sys/net/netfilter/nf_conntrack_max"
	// The PIDs are above the kernel's maximum, so that they name no real process.
	taskPID, hostPID = "proc/5000001", "proc/5000002"
)

type files map[string]string

// fakeHost has 1 GiB of memory, the container "web", and the process "java".
type fakeHost struct {
	*Watch
	t    *testing.T
	root string
}

func meminfo(availableMiB int) string {
	return fmt.Sprintf("MemTotal:  1048576 kB\nMemFree:  1 kB\nMemAvailable:  %d kB\n", availableMiB<<10)
}

func stat(threads int) string {
	return fmt.Sprint("1 (x) S 5000000", strings.Repeat(" 0", 15), " ", threads, strings.Repeat(" 0", 32), "\n")
}

func newFakeHost(t *testing.T) fakeHost {
	t.Helper()
	root := t.TempDir()
	h := fakeHost{t: t, root: root, Watch: &Watch{
		ProcDir: root + "/proc", CgroupDir: root + "/cgroup", RunDir: root, StateDir: root, Parent: "/muster", MemoryReserve: 128 << 20,
		Containerd: func() int { return 0 }, Describe: func(_ context.Context, id string) string { return "container " + id },
	}}
	h.write(files{
		"proc/meminfo": meminfo(700), "proc/loadavg": "9.00 9.00 9.00 7/700 6513\n",
		"proc/sys/kernel/pid_max": "32768\n", "proc/sys/kernel/threads-max": "70000\n", "proc/sys/fs/file-nr": "2595\t0\t9223372036854775807\n",
		conntrackCount: "10\n", conntrackMax: "8192\n", "cgroup/muster/pids.max": "max\n",
		"proc/sys/fs/inotify/max_user_instances": "128\n", "proc/sys/fs/inotify/max_user_watches": "10\n",
		taskPID + "/cgroup": "0::/muster/web\n", taskPID + "/comm": "nginx\n", taskPID + "/stat": stat(1),
		hostPID + "/cgroup": "0::/system.slice/x.service\n", hostPID + "/comm": "java\n", hostPID + "/stat": stat(1),
	})
	h.link("proc/self/ns/net", "net:[1]")
	h.link(hostPID+"/ns/net", "net:[1]")
	h.link(taskPID+"/ns/net", "net:[2]")
	var err error
	h.Proc, err = procfs.NewFS(h.ProcDir)
	h.must(err)
	return h
}

func (h fakeHost) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h fakeHost) write(all files) {
	for name, content := range all {
		path := filepath.Join(h.root, name)
		h.must(errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o644)))
	}
}

func (h fakeHost) link(name, target string) {
	path := filepath.Join(h.root, name)
	h.must(errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.Symlink(target, path)))
}

// expect checks the result of one measurement.
func (h fakeHost) expect(want string) {
	h.t.Helper()
	var got string
	if f, ok := errors.AsType[*finding.Error](h.Check(h.t.Context())); ok {
		got = fmt.Sprint(strings.TrimPrefix(finding.SeverityOf(f.Cause, f.Evidence).String(), "SEVERITY_"), " ", finding.Code(f.Cause), ": ", f.Text)
	}
	if got != want {
		h.t.Errorf("got  %q\nwant %q", got, want)
	}
}

func TestResources(t *testing.T) {
	const stalled = "some avg10=50.00 avg60=50.00 avg300=5.00 total=1\nfull avg10=40.00 avg60=40.00 avg300=4.00 total=1\n"
	for name, tt := range map[string]struct {
		files files
		want  string
	}{
		"stalls with ample memory": {files{"proc/pressure/memory": stalled}, ""},
		"ZFS cache":                {files{"proc/meminfo": meminfo(20), "proc/spl/kstat/zfs/arcstats": "c_min  4  1000\nsize  4  500000000\n"}, ""},
		"little memory": {
			files{"proc/meminfo": meminfo(150), taskPID + "/status": "RssAnon:\t600000 kB\n"},
			"WARNING memory-pressure: running out of memory; the largest user is container web",
		},
		"no memory, and no large user": {
			files{"proc/meminfo": meminfo(20), taskPID + "/status": "RssAnon:\t6000 kB\n"}, "ERROR memory-pressure: out of memory",
		},
		"thrashing": {files{"proc/meminfo": meminfo(150), "proc/pressure/memory": stalled}, "ERROR memory-pressure: out of memory"},
		"conntrack": {
			files{conntrackCount: "8192\n", taskPID + "/net/sockstat": "sockets: used 9\nTCP: inuse 5 orphan 0 tw 7000 alloc 9 mem 1\nUDP: inuse 0 mem 0\n"},
			"ERROR conntrack-pressure: out of connection tracking entries (net.netfilter.nf_conntrack_max is 8192); the largest user is container web",
		},
		"PIDs": {
			files{"proc/loadavg": "1 1 1 1/30000 1\n", hostPID + "/stat": stat(29000)},
			`WARNING pid-pressure: running out of process IDs (kernel.pid_max is 32768); the largest user is the process "java"`,
		},
		"threads": {files{"proc/sys/kernel/threads-max": "700\n"}, "ERROR pid-pressure: out of threads (kernel.threads-max is 700)"},
		"pids cgroup": {
			files{"cgroup/muster/pids.max": "100\n", "cgroup/muster/pids.current": "100\n", taskPID + "/stat": stat(99), hostPID + "/stat": stat(500)},
			"ERROR pid-pressure: out of process IDs (ROOT/cgroup/muster/pids.max is 100); the largest user is container web",
		},
		"open files": {files{"proc/sys/fs/file-nr": "900\t0\t1000\n"}, "WARNING open-file-pressure: running out of open files (fs.file-max is 1000)"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newFakeHost(t)
			h.expect("")
			h.write(tt.files)
			h.expect(strings.ReplaceAll(tt.want, "ROOT", h.root))
		})
	}
}

func TestLevelsEndAtAMargin(t *testing.T) {
	const resource = "out of connection tracking entries (net.netfilter.nf_conntrack_max is 1000)"
	const low, out = "WARNING conntrack-pressure: running " + resource, "ERROR conntrack-pressure: " + resource
	h := newFakeHost(t)
	for _, step := range []struct{ count, want string }{{"790", ""}, {"810", low}, {"790", low}, {"995", out}, {"960", out}, {"900", low}, {"740", ""}} {
		h.write(files{conntrackCount: step.count, conntrackMax: "1000"})
		h.expect(step.want)
	}
}

func TestInotifyOfTheOwnUserIsScannedRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newFakeHost(t)
		h.expect("")
		h.link(taskPID+"/fd/3", "anon_inode:inotify")
		h.write(files{taskPID + "/fdinfo/3": "pos:\t0\n" + strings.Repeat("inotify wd:1 ino:2\n", 9)})
		time.Sleep(2 * Period)
		h.expect("")
		time.Sleep(scanPeriod)
		h.expect("WARNING inotify-pressure: running out of inotify watches (fs.inotify.max_user_watches is 10); the largest user is container web")
		h.write(files{"proc/sys/fs/inotify/max_user_watches": "1000\n"})
		h.expect("")
	})
}

func TestInotifyOfAnotherUserIsReportedWithinAMinute(t *testing.T) {
	needs.Root(t, "to change the owner of a directory")
	synctest.Test(t, func(t *testing.T) {
		h := newFakeHost(t)
		h.must(os.Chown(filepath.Join(h.root, taskPID), 33, 33))
		h.expect("")
		h.link(taskPID+"/fd/3", "anon_inode:inotify")
		h.write(files{taskPID + "/fdinfo/3": "pos:\t0\n" + strings.Repeat("inotify wd:1 ino:2\n", 10)})
		time.Sleep(2 * Period)
		h.expect("ERROR inotify-pressure: out of inotify watches (fs.inotify.max_user_watches is 10); the largest user is container web")
		h.write(files{taskPID + "/fdinfo/3": "pos:\t0\n"})
		time.Sleep(2 * Period)
		h.expect("")
	})
}

func TestRaiseConntrackMax(t *testing.T) {
	const buckets = "proc/sys/net/netfilter/nf_conntrack_buckets"
	for before, want := range map[string]string{"8192": "131072", "500000": "500000", "0": "0"} {
		h := newFakeHost(t)
		h.write(files{conntrackMax: before, buckets: before})
		h.RaiseConntrackMax()
		if got := fmt.Sprint(number(h.root+"/"+conntrackMax, 0), number(h.root+"/"+buckets, 0)); got != want+" "+want {
			t.Errorf("%s: the limit and the buckets are %s, want %s", before, got, want)
		}
	}
}

func TestRunDirectory(t *testing.T) {
	needs.Root(t, "to mount a tmpfs")
	h := newFakeHost(t)
	h.RunDir = t.TempDir()
	h.must(unix.Mount("tmpfs", h.RunDir, "tmpfs", 0, "size=4m"))
	t.Cleanup(func() { h.must(unix.Unmount(h.RunDir, 0)) })
	text := "out of space for " + h.RunDir
	for _, step := range []struct {
		size int
		want string
	}{{3800 << 10, "WARNING run-directory-pressure: running " + text}, {4 << 20, "ERROR run-directory-pressure: " + text}, {0, ""}} {
		h.must(os.WriteFile(h.RunDir+"/big", make([]byte, step.size), 0o644))
		h.expect(step.want)
	}
}

// BenchmarkCheck measures this host. Divide the result by Period for the share of a core.
func BenchmarkCheck(b *testing.B) {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		b.Fatal(err)
	}
	w := &Watch{Proc: proc, ProcDir: "/proc", CgroupDir: "/sys/fs/cgroup", RunDir: "/run", StateDir: "/var", Parent: "/muster", Containerd: os.Getppid}
	for b.Loop() {
		w.measure()
	}
}
