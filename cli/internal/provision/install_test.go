package provision

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/provision/release"
	"github.com/muster/muster/internal/programs"
)

func TestProbeWaitsForAnInterruptedInstallation(t *testing.T) {
	dir, s := t.TempDir(), localShell(t)
	if _, err := s.run(t.Context(), `mkfifo "$1/started"`, dir); err != nil {
		t.Fatal(err)
	}
	// The installer runs until another process waits for the lock.
	const installer = `: >started; inode=$(stat -c %i .)
		while [ -d "$TMPDIR" ] && ! grep -q -- "-> FLOCK.*:$inode " /proc/locks; do sleep 0.01; done; echo installed`
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		defer cancel()
		_, _ = os.ReadFile(dir + "/started")
	}()
	if _, err := s.run(ctx, installScript, dir, "sh", "-c", installer); !errors.Is(err, context.Canceled) {
		t.Fatalf("the installation was not interrupted: %v", err)
	}
	probeLocally(t, dir)
	if _, err := os.Stat(dir); err == nil {
		t.Error("the probe returned before the installation had removed the staging directory")
	}
}

func TestInstallerErrorIsReported(t *testing.T) {
	_, err := localShell(t).run(t.Context(), installScript, t.TempDir(), "sh", "-c", "echo cause >&2; exit 3")
	if err == nil || err.Error() != "exit status 3: cause" {
		t.Errorf("got %v", err)
	}
}

func TestInstallationWaitsForThePackageManager(t *testing.T) {
	var progress strings.Builder
	p, h := &provisioner{env: &command.Env{Err: &progress}}, &host{shell: localShell(t)}
	const installer = `[ -e tried ] || { touch tried; echo 'dpkg: error: dpkg frontend lock was locked by another process with pid 7'; exit 2; }`
	if err := p.runInstaller(t.Context(), h, t.TempDir(), []string{"sh", "-c", installer}); err != nil || !strings.Contains(progress.String(), "waiting for") {
		t.Errorf("got %v after %q", err, &progress)
	}
}

func TestPlanRejectsADamagedRelease(t *testing.T) {
	const name = "muster-1.2.0-linux-arm64.deb"
	dir := t.TempDir()
	if os.WriteFile(dir+"/"+name, nil, 0o600) != nil || os.WriteFile(dir+"/SHA256SUMS", fmt.Appendf(nil, "%064d  %s", 0, name), 0o600) != nil {
		t.Fatal("cannot write the release")
	}
	p, err := newProvisioner(t.Context(), &command.Env{Err: io.Discard}, Options{From: dir})
	if err == nil {
		err = p.planInstall(t.Context(), &host{facts: emptyHost("")}, "1.2.0")
	}
	if !strings.Contains(fmt.Sprint(err), "does not match its checksum") {
		t.Errorf("got %v", err)
	}
}

func TestPlanPrefersZstd(t *testing.T) {
	const (
		name = "muster-1.2.0-linux-arm64."
		able = "zstd=yes memory=262144"
		gzip = name + "tar.gz install.sh <nil>"
	)
	for desc, tt := range map[string]struct {
		changes, unlisted, missing, damaged, want string
		warning                                   bool
	}{
		"a suitable host":       {changes: able, want: name + "tar.zst install.sh <nil>"},
		"no zstd":               {changes: "memory=262144", want: gzip},
		"little memory":         {changes: "zstd=yes memory=262143", want: gzip},
		"unknown memory":        {changes: "zstd=yes", want: gzip},
		"an older release":      {changes: able, unlisted: "tar.zst", want: gzip},
		"a copy without zstd":   {changes: able, missing: "tar.zst", want: gzip, warning: true},
		"a copy without gzip":   {changes: able, missing: "tar.gz", want: name + "tar.zst install.sh <nil>"},
		"a damaged tarball":     {changes: able, damaged: "tar.zst", want: name + "tar.zst does not match its checksum in SHA256SUMS"},
		"a host with a package": {changes: able + " program=/usr/bin/muster package=deb", want: name + "deb <nil>"},
	} {
		files := map[string]string{}
		for _, file := range []string{"install.sh", name + "tar.gz", name + "tar.zst", name + "deb"} {
			if files[file] = file; file != name+tt.unlisted {
				files["SHA256SUMS"] += fmt.Sprintf("%x  %s\n", sha256.Sum256([]byte(file)), file)
			}
		}
		files[name+tt.damaged] = "damaged"
		delete(files, name+tt.missing)
		dir := t.TempDir()
		for file, content := range files {
			if err := os.WriteFile(filepath.Join(dir, file), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		var progress, got strings.Builder
		p, err := newProvisioner(t.Context(), &command.Env{Err: &progress}, Options{From: dir})
		if err != nil {
			t.Fatal(err)
		}
		h := &host{facts: emptyHost(tt.changes)}
		err = p.planInstall(t.Context(), h, "1.2.0")
		for _, f := range h.files {
			got.WriteString(f.Name + " ")
		}
		fmt.Fprint(&got, err)
		if warned := strings.Contains(progress.String(), "warning"); got.String() != tt.want || warned != tt.warning {
			t.Errorf("%s: got %q after %q, want %q", desc, &got, &progress, tt.want)
		}
	}
}

func TestPlanNamesTheRemedyForTheClientsOwnPrograms(t *testing.T) {
	prefix := t.TempDir()
	dir := filepath.Join(prefix, programs.ServerDir("amd64"))
	if os.MkdirAll(dir, 0o700) != nil || os.WriteFile(filepath.Join(dir, programs.VersionFile), []byte("1.2.0"), 0o600) != nil {
		t.Fatal("cannot write the installation")
	}
	r, err := release.Installation{Program: prefix + "/bin/muster", Version: "1.2.0"}.Pack()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	p := &provisioner{release: r, env: &command.Env{Err: io.Discard}}
	for version, want := range map[string]string{
		"1.1.0": `run "muster swarm upgrade --install" first`, "1.3.0": "build that version", "1.2.0": `no programs for arm64: run "go run ./tools/build"`,
	} {
		if err := p.planInstall(t.Context(), &host{facts: facts{machine: "aarch64"}}, version); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("the cluster has %s: %v", version, err)
		}
	}
}
