package install

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/internal/upgrade"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes/servers"
)

// TestSSHZstd uploads the zstd tarball to the servers that can unpack it, and the gzip tarball to the others.
func TestSSHZstd(t *testing.T) {
	t.Parallel()
	needs.Programs(t, "zstd")
	s := servers.Boot(t, 3)
	dist := servers.Pack(t, filepath.Join(needs.Runtime(t, "muster"), "muster"), "PACKAGES=", "GZIP_LEVEL=1")
	wantUploads := func(output string, want ...string) {
		t.Helper()
		var got []string
		for line := range strings.Lines(output) {
			if _, format, ok := strings.Cut(line, ".tar."); ok && strings.Contains(line, ": uploading ") {
				got = append(got, strings.TrimSpace(format))
			}
		}
		if strings.Join(got, " ") != strings.Join(want, " ") {
			t.Fatalf("uploaded %q, want %q:\n%s", got, want, output)
		}
	}

	s.Must("ln -s " + dist + " dist; mkdir damaged; cp dist/SHA256SUMS dist/install.sh dist/*.tar.zst damaged; truncate -s -1 damaged/*.tar.zst")
	story.FailsWith(t, s.Run("muster swarm init --from damaged root@$N1"), ".tar.zst does not match its checksum")
	s.On(s.Nodes[0], "test ! -e /var/cache/muster-install")
	wantUploads(s.Must("muster swarm init --from dist root@$N1"), "zst")

	s.On(s.Nodes[1], "rm /usr/bin/zstd")
	wantUploads(s.Must("muster node add --from dist root@$N2"), "gz")

	// This zstd starts, but cannot allocate the window. The client packs its own installation in both formats.
	s.On(s.Nodes[2], `printf '#!/bin/sh\nulimit -v 100000; exec /usr/bin/zstd "$@"\n' | install -D /dev/stdin /usr/local/bin/zstd`)
	output := s.Must("muster node add root@$N3")
	wantUploads(output, "zst", "gz")
	story.WantOutput(t, output, "zstd failed with exit status", "not enough memory", "node3 joined the cluster")

	// An upgrade also extracts the binary, to validate it.
	s.Must("ln -sfn " + servers.Pack(t, upgrade.NextProgram(t), "PACKAGES=", "GZIP_LEVEL=1") + " dist")
	wantUploads(s.Must("muster swarm upgrade --monitor 0s --from dist node1"), "zst")
	story.WantOutput(t, s.On(s.Nodes[0], "muster version --format {{.Server.Version}}"), upgrade.NextVersion)
}
