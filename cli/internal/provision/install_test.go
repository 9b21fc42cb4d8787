package provision

import (
	"os"
	"testing"
)

func TestProbeWaitsForAnInterruptedInstallation(t *testing.T) {
	dir, s := t.TempDir(), localShell(t)
	// The installer drops its connection, and runs until another process waits for the lock.
	const installer = `kill -KILL $0; inode=$(stat -c %i .)
		while [ -d "$TMPDIR" ] && ! grep -q -- "-> FLOCK.*:$inode " /proc/locks; do sleep 0.01; done; echo installed`
	if _, err := s.run(t.Context(), `exec >/dev/null 2>&1; set -- "$@" $$`+"\n"+installScript, dir, "sh", "-c", installer); err == nil {
		t.Fatal("the connection was not dropped")
	}
	if _, err := localShell(t).run(t.Context(), probeScript, "/missing.sock", dir); err != nil {
		t.Fatal(err)
	}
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
