package provision

import (
	"context"
	"errors"
	"fmt"
	"path"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/provision/release"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/lifecycle"
)

// validateScript extracts muster from the file $2 with the command in place of %s, and runs it next to the installed
// binary $1, because the staging directory may be mounted noexec. It passes the arguments and the MUSTER_ variables of
// the daemon's process $3, because a drop-in may set them.
const validateScript = `candidate=${1%%/*}/.muster.candidate; trap 'rm -f "$candidate"' EXIT
%s >"$candidate"
chmod 700 "$candidate"; process=/proc/${3:-0}; set -f -- daemon; IFS='
'
if [ -d "$process" ]; then
  export LC_ALL $(tr '\0' '\n' <"$process/environ" | grep '^MUSTER_[A-Z0-9_]*=')
  set -- $(tr '\0' '\n' <"$process/cmdline" | tail -n +2)
fi
"$candidate" "$@" --validate`

// validated is the output of "muster daemon --validate" in every version.
const validated = "configuration OK: muster %s reads state formats up to %d"

var errNodeDown = errors.New("the node is down")

// Upgrade describes the installation of a release on the nodes of a cluster.
type Upgrade struct {
	Options
	Nodes []*clusterpb.Node
	// Format is the cluster's state format.
	Format uint32
	// DryRun checks the hosts and changes nothing.
	DryRun bool
}

// Run installs the release and returns its version. It restarts nothing, and installs nothing unless the release runs
// on every node.
func (in Upgrade) Run(ctx context.Context, env *command.Env) (version string, _ error) {
	for _, n := range in.Nodes {
		if lifecycle.Down(n) {
			return "", fmt.Errorf("%s: %w; fix that, or specify the nodes to upgrade", lifecycle.NodeName(n), errNodeDown)
		}
	}
	in.dryRun = in.DryRun
	p, err := newProvisioner(ctx, env, in.Options)
	if err != nil {
		return "", err
	}
	if p.release == nil {
		return "", fmt.Errorf("%w: %s", p.noRelease, buildRemedy)
	}
	hosts, err := p.membersAsHosts(ctx, in.Nodes)
	defer p.close(hosts...)
	if err != nil {
		return "", err
	}
	check := func(ctx context.Context, h *host) error { return p.planInstall(ctx, h, p.release.Version) }
	validate := func(ctx context.Context, h *host) error { return p.validate(ctx, h, in.Format) }
	phases := [][]step{{p.logInToMember, check}, {p.provideRunc, p.upload, validate}, {p.install}}
	if in.DryRun {
		phases = [][]step{{p.logInToMember, check, p.printPlan}}
	}
	for _, steps := range phases {
		p.each(ctx, hosts, steps...)
		if err := failures(ctx, hosts...); err != nil {
			return "", err
		}
	}
	return p.release.Version, nil
}

func (p *provisioner) printPlan(_ context.Context, h *host) error {
	if h.format != "" {
		p.printf(h, "would install %s", p.release.Name(h.facts.arch(), h.format))
	}
	return nil
}

// validate checks that the uploaded binary accepts the node's configuration and reads the cluster's state. Otherwise
// the node would fail at its next restart.
func (p *provisioner) validate(ctx context.Context, h *host, stateFormat uint32) error {
	if h.format == "" {
		return nil
	}
	extract := map[release.Format]string{
		release.Tarball:     `tar -xzOf "$2" "$(basename "$2" .tar.gz)/bin/muster"`,
		release.ZstdTarball: `zstd -dc "$2" | tar -xOf - "$(basename "$2" .tar.zst)/bin/muster"`,
		release.Deb:         `dpkg-deb --fsys-tarfile "$2" | tar -xOf - ./usr/bin/muster`,
		release.RPM:         `rpm2archive - <"$2" | tar -xzOf - --wildcards '*usr/bin/muster'`,
	}[h.format]
	uploaded := path.Join(stagingDir, p.release.Name(h.facts.arch(), h.format))
	output, err := h.shell.run(ctx, fmt.Sprintf(validateScript, extract), h.facts.program, uploaded, h.facts.pid)
	if err != nil {
		return fmt.Errorf("version %s does not run with this node's configuration, so nothing was installed: %w", p.release.Version, err)
	}
	var (
		version string
		reads   uint32
	)
	if _, err := fmt.Sscanf(output, validated, &version, &reads); err != nil || version != p.release.Version {
		return fmt.Errorf("the binary in release %s prints %.100q, so nothing was installed", p.release.Version, output)
	}
	return format.CheckReader("version "+version, reads, stateFormat)
}
