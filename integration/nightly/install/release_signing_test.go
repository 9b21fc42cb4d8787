package install

import (
	"path/filepath"
	"testing"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes/servers"
)

func TestInstallScriptVerifiesSignatures(t *testing.T) {
	t.Parallel()
	needs.Programs(t, "gpg", "gpg-agent", "gpgv")
	story.MustRunAtRepoRoot(t, `integration/nodes/testdata/signing/script.sh "$1"`, t.TempDir())
}

// TestSSHSignedRelease checks that the client verifies GnuPG's signatures, and that the client and the host keep the key.
func TestSSHSignedRelease(t *testing.T) {
	t.Parallel()
	needs.Programs(t, "gpg", "gpg-agent")
	s := servers.Boot(t, 1)
	keys := t.TempDir()
	dist := servers.Pack(t, filepath.Join(needs.Runtime(t, "muster"), "muster"), "PACKAGES=", "GZIP_LEVEL=1")
	story.MustRunAtRepoRoot(t, `dir=$1; source integration/nodes/testdata/signing/lib.sh
		new_key ours rsa2048 ''; new_key other ed25519 ''
		SIGNING_KEY=ours.secret "$top/tools/release/sign" "$2"
		mkdir stripped; cp "$2/SHA256SUMS" stripped`, keys, dist)
	create := "muster swarm init root@$N1 --from " + dist + " --release-key " + keys
	story.FailsWith(t, s.Run(create+"/other.gpg"), "is not signed by the release key")
	s.On(s.Nodes[0], "test ! -e /var/cache/muster-install -a ! -e /etc/muster/release-key.gpg")
	story.WantOutput(t, s.Must(create+"/ours.asc"), "is signed by key", "Created a cluster")

	upgrade := "muster swarm upgrade --dry-run --from "
	story.FailsWith(t, s.Run(upgrade+keys+"/stripped"), "has no signature")
	s.Must(`rm "$HOME/.config/muster/contexts/release-key.gpg"`)
	story.FailsWith(t, s.Run(upgrade+keys+"/stripped"), "the host's /etc/muster/release-key.gpg")
	s.Must(upgrade + dist)

	// The host has this version, so the releases need no programs.
	story.MustRunAtRepoRoot(t, `dir=$1; source integration/nodes/testdata/signing/lib.sh
		version=$("$top/bin/muster" --version | cut -d' ' -f3)
		cat ours.secret other.secret >rotated.secret; cat other.secret ours.asc >retired.secret
		for step in rotated retired; do
			export SIGNING_KEY=$step.secret
			"$top/tools/release/sign-keyring" "$version" $step
			cp "$2/install.sh" $step; touch "$step/muster-$version-linux-amd64.tar.gz"
			(cd $step; sha256sum install.sh muster-* release-keyring.asc >SHA256SUMS)
			"$top/tools/release/sign" $step
		done`, keys, dist)
	story.FailsWith(t, s.Run(upgrade+keys+"/retired"), "is not signed by the release key")
	for _, step := range []string{"rotated", "retired"} {
		s.Must("muster swarm upgrade --from " + keys + "/" + step)
	}
	successor := story.MustRunAtRepoRoot(t, `base64 -w0 "$1/other.gpg"`, keys)
	s.On(s.Nodes[0], "echo '"+successor+"' | base64 -d | cmp - /etc/muster/release-key.gpg")
	story.FailsWith(t, s.Run(upgrade+dist), "is not signed by the release key")
}

func TestSignedRepositories(t *testing.T) {
	t.Parallel()
	needs.Programs(t, "gpg", "gpg-agent", "gpgv", "apt-ftparchive", "createrepo_c", "rpmsign", "dnf")
	needs.Runtime(t, "tools/nfpm")
	story.MustRunAtRepoRoot(t, `integration/nodes/testdata/signing/repositories.sh "$1"`, t.TempDir())
}

func TestReleaseKeyRotation(t *testing.T) {
	t.Parallel()
	needs.Root(t, "the packages' scripts run in a chroot")
	needs.Programs(t, "gpg", "gpg-agent", "gpgv", "apt-ftparchive", "createrepo_c", "rpmsign", "dnf", "busybox")
	needs.Runtime(t, "muster", "tools/nfpm")
	story.MustRunAtRepoRoot(t, `integration/nodes/testdata/signing/rotation.sh "$1"`, t.TempDir())
}
