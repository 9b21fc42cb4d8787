package release

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/internal/programs"
)

func write(t *testing.T, path, content string) {
	t.Helper()
	if os.MkdirAll(filepath.Dir(path), 0o755) != nil || os.WriteFile(path, []byte(content), 0o755) != nil {
		t.Fatal("cannot write", path)
	}
}

func TestOpen(t *testing.T) {
	const name = "muster-1.2.0-rc.1-linux-arm64.deb"
	sum := fmt.Sprintf("%x  ", sha256.Sum256([]byte("content")))
	for desc, tt := range map[string]struct{ sums, content, want string }{
		"valid":        {sum + "muster-1.2.0-rc.1-darwin-arm64.tar.gz\n" + sum + name, "content", "<nil>"},
		"from Windows": {"\ufeff" + sum + name + "\r\n", "content", "<nil>"},
		"damaged":      {sum + name, "other", "does not match its checksum"},
		"two versions": {sum + name + "\n" + sum + "muster-1.3.0-linux-arm64.deb", "content", "both version 1.2.0-rc.1 and version 1.3.0"},
		"other arch":   {sum + "muster-1.2.0-rc.1-linux-amd64.deb", "content", "has no " + name},
		"shell syntax": {sum + "muster-1$(id)-linux-arm64.deb\n" + sum + "../" + name, "content", "lists no package"},
		"no checksums": {"", "content", "is not a release"},
	} {
		dir := t.TempDir()
		if write(t, filepath.Join(dir, name), tt.content); tt.sums != "" {
			write(t, filepath.Join(dir, sumsFile), tt.sums)
		}
		server := httptest.NewServer(http.FileServer(http.Dir(dir)))
		for _, from := range []string{dir, strings.Replace(server.URL, "//", "//me:secret@", 1)} {
			r, err := Open(t.Context(), from)
			if err == nil {
				_, err = r.Get(t.Context(), r.Name("arm64", Deb))
				r.Close()
			}
			if got := fmt.Sprint(err); !strings.Contains(got, tt.want) || strings.Contains(got, "secret") {
				t.Errorf("%s, from %s: %s, want %q", desc, from, got, tt.want)
			}
		}
		server.Close()
	}
}

func TestIncompleteDirectory(t *testing.T) {
	const name = "muster-1.2.0-linux-arm64.tar.gz"
	dir := t.TempDir()
	write(t, filepath.Join(dir, sumsFile), fmt.Sprintf("%064d  %s", 0, name))
	if _, err := Open(t.Context(), filepath.Join(dir, sumsFile)); !strings.Contains(fmt.Sprint(err), "specify the release's directory") {
		t.Errorf("a file: %v", err)
	}
	r, err := Open(t.Context(), dir)
	if err == nil {
		_, err = r.Get(t.Context(), name)
	}
	if !strings.Contains(fmt.Sprint(err), "on this computer is incomplete") {
		t.Errorf("a missing tarball: %v", err)
	}
}

// TestPackedInstallationInstalls also checks that packing is repeatable, which a resumed upload needs.
func TestPackedInstallationInstalls(t *testing.T) {
	needs.NativeCPU(t, "the architecture that install.sh detects")
	prefix, root := t.TempDir(), t.TempDir()
	in := Installation{Program: prefix + "/bin/muster", Version: "1.2.0", Arch: runtime.GOARCH}
	write(t, in.Program, "client")
	write(t, prefix+"/bin/containerd", "Docker's")
	if _, err := in.Pack(); err == nil {
		t.Error("an installation without a node's programs was packed")
	}
	for _, name := range programs.Lib() {
		write(t, prefix+"/lib/muster/"+name, name)
	}
	write(t, root+"/opt/m/lib/muster/.unpacked.1/runc", "left by a power loss")
	var scripts []string
	for range 2 {
		r, err := in.Pack()
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		script, err := r.Get(t.Context(), Script)
		if err != nil {
			t.Fatal(err)
		}
		content, _ := os.ReadFile(script.Path)
		scripts = append(scripts, string(content))
		install := exec.Command("sh", "-ec", `sh "$0" --prefix /opt/m; cd "$DESTDIR"
			diff -r "$1/lib" opt/m/lib; cmp "$1/bin/muster" opt/m/bin/muster; test -x opt/m/bin/muster -a -f etc/sysctl.d/60-muster.conf
			test -z "$(find opt/m/bin opt/m/lib -mtime +0)"
			grep -x 'ExecStart=/opt/m/bin/muster daemon' etc/systemd/system/muster.service`, script.Path, prefix)
		install.Env = append(os.Environ(), "DESTDIR="+root)
		if out, err := install.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	if scripts[0] != scripts[1] {
		t.Error("the tarball's checksum differs between runs")
	}
}

func TestFailedInstallationKeepsTheInstalledPrograms(t *testing.T) {
	needs.NativeCPU(t, "the architecture that install.sh detects")
	prefix, root, tools := t.TempDir(), t.TempDir(), t.TempDir()
	write(t, prefix+"/bin/muster", "new")
	for _, name := range programs.Lib() {
		write(t, prefix+"/bin/"+name, "new")
	}
	r, err := Installation{Program: prefix + "/bin/muster", Version: "1.2.0", Arch: runtime.GOARCH}.Pack()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	script, err := r.Get(t.Context(), Script)
	if err != nil {
		t.Fatal(err)
	}
	write(t, root+"/usr/local/lib/muster/runc", "old")
	for failure, want := range map[string]string{"echo full; exit 1": "full\nstatus 1\n", "kill -HUP $PPID": "status 130\n"} {
		write(t, tools+"/sync", "#!/bin/sh\ncase $1 in */usr/local/bin/*) "+failure+"; esac")
		install := exec.Command("sh", "-c", `env --default-signal=HUP sh "$0"; echo "status $?"; cd "$DESTDIR"; grep -r .`, script.Path)
		install.Env = append(os.Environ(), "DESTDIR="+root, "PATH="+tools+":"+os.Getenv("PATH"))
		if out, _ := install.CombinedOutput(); string(out) != want+"usr/local/lib/muster/runc:old\n" {
			t.Errorf("%s: the output and the files are:\n%.500s", failure, out)
		}
	}
}

// packZstd packs an installation whose programs contain their names, and returns its zstd tarball and install script.
func packZstd(t *testing.T) (tarball, script File, err error) {
	t.Helper()
	bin := t.TempDir()
	for _, name := range append(programs.Lib(), programs.Muster) {
		write(t, filepath.Join(bin, name), name)
	}
	r, err := Installation{Program: bin + "/muster", Version: "1.2.0", Arch: runtime.GOARCH}.Pack()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	names := r.Names(runtime.GOARCH, ZstdTarball)
	if tarball, err = r.Get(t.Context(), names[0]); err == nil {
		script, err = r.Get(t.Context(), names[1])
	}
	return tarball, script, err
}

func TestZstdTarballInstalls(t *testing.T) {
	needs.NativeCPU(t, "the architecture that install.sh detects")
	needs.Programs(t, "zstd", "busybox")
	const installed, rejected = "status 0\nrunc", "nothing was installed\nstatus 1\nold"
	sums := map[string]bool{}
	for desc, tt := range map[string]struct{ tool, content, damage, want string }{
		"GNU tar":                     {want: installed},
		"BusyBox tar":                 {tool: "tar", content: `exec busybox tar "$@"`, want: installed},
		"zstd fails at the start":     {tool: "zstd", content: "exit 1", want: rejected},
		"zstd fails after its output": {tool: "zstd", content: `PATH=${PATH#*:} zstd "$@"; exit 1`, want: rejected},
		"a damaged tarball":           {damage: "damaged", want: "wrong checksum; " + rejected},
	} {
		tarball, script, err := packZstd(t)
		if err != nil {
			t.Fatal(err)
		}
		sum, _ := tarball.Sum(tarball.Size)
		sums[sum] = true
		root, tools := t.TempDir(), t.TempDir()
		write(t, root+"/usr/local/lib/muster/runc", "old")
		if tt.tool != "" {
			write(t, filepath.Join(tools, tt.tool), "#!/bin/sh\n"+tt.content)
		}
		if tt.damage != "" {
			write(t, tarball.Path, tt.damage)
		}
		install := exec.Command("sh", "-c", `sh "$0" --zstd; echo "status $?"; cat "$DESTDIR/usr/local/lib/muster/runc"`, script.Path)
		install.Env = append(os.Environ(), "DESTDIR="+root, "PATH="+tools+":"+os.Getenv("PATH"))
		if out, _ := install.CombinedOutput(); !strings.HasSuffix(string(out), tt.want) {
			t.Errorf("%s: got %q, want the end %q", desc, out, tt.want)
		}
	}
	if len(sums) != 1 {
		t.Error("the tarball's checksum differs between runs")
	}
}

func TestClientWithoutWorkingZstd(t *testing.T) {
	tools := t.TempDir()
	t.Setenv("PATH", tools)
	if _, _, err := packZstd(t); !strings.Contains(fmt.Sprint(err), "installation has no muster-1.2.0") {
		t.Errorf("without zstd: %v", err)
	}
	write(t, tools+"/zstd", "#!/bin/sh\nexit 3")
	if _, _, err := packZstd(t); !strings.Contains(fmt.Sprint(err), "run zstd: exit status 3") {
		t.Errorf("with a failing zstd: %v", err)
	}
}
