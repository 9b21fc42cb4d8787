package provision

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/muster/muster/internal/programs"
)

// findRuncScript prints the version of the runc that the daemon would run, or nothing. $1 is the directory of the bundled
// programs, and the other directories are systemd's PATH.
const findRuncScript = `PATH=$1:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
command -v runc >/dev/null || exit 0
runc --version | sed -n 's/^runc version //p'`

// installRuncScript installs the distribution's runc. It must remove no package, and needrestart must restart no service.
// apt-get update also fails if only an unrelated repository is broken.
const installRuncScript = `export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 LC_ALL=C
if command -v apt-get >/dev/null; then
  lists=$(apt-get -qq update 2>&1) || printf '%s\n' "$lists"
  output=$(apt-get -qq install --no-remove --no-install-recommends runc 2>&1) && exit 0
elif command -v dnf >/dev/null; then
  output=$(dnf --quiet --assumeyes install runc 2>&1) && exit 0
else
  output='the host has neither apt-get nor dnf'
fi
printf '%s\n' "$output"; exit 1`

// provideRunc gives a host a runc if the release has none. An installed runc stays, because Docker's package containerd.io
// has its own, and conflicts with the distribution's.
func (p *provisioner) provideRunc(ctx context.Context, h *host) error {
	if h.format == "" || !p.release.OmitsRunc(h.facts.arch()) {
		return nil
	}
	prefix, _ := h.facts.prefix() // chooseFormat has checked it
	version, err := h.shell.run(ctx, findRuncScript, prefix+"/lib/muster")
	if err == nil && version == "" {
		p.printf(h, "installing the distribution's runc")
		if err = p.runPackageManager(ctx, h, installRuncScript); err == nil {
			version, err = h.shell.run(ctx, findRuncScript, prefix+"/lib/muster")
		}
	}
	if err == nil {
		err = checkRuncVersion(version)
	}
	if err != nil {
		return fmt.Errorf("this client was built without runc, so the host needs its own: %w; install runc there, or run %q again with access to runc's releases",
			err, programs.BuildCommand)
	}
	p.printf(h, "warning: using the host's runc %s, which may be missing security fixes, because this client was built without runc", version)
	return nil
}

// checkRuncVersion requires runc 1.1, the first version with recursive read-only mounts.
func checkRuncVersion(version string) error {
	var major, minor int
	_, _ = fmt.Sscanf(strings.TrimPrefix(version, "v"), "%d.%d", &major, &minor)
	if slices.Compare([]int{major, minor}, []int{1, 1}) < 0 {
		return fmt.Errorf("its runc has version %.40q, but muster needs 1.1 or later", version)
	}
	return nil
}
