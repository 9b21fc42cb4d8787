package provision

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/muster/muster/cli/command"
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
