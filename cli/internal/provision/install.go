package provision

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"sync"
	"time"

	"golang.org/x/mod/semver"

	"github.com/muster/muster/cli/internal/bytecount"
	"github.com/muster/muster/cli/internal/provision/release"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/programs"
	"github.com/muster/muster/internal/wait"
)

const (
	// stagingDir holds uploads until they are installed. Unlike /tmp, it is on disk, and only root can write there.
	stagingDir = "/var/cache/muster-install"
	// progressPeriod is the time between the progress lines of an upload, and logPeriod is that time without a terminal.
	progressPeriod, logPeriod = 5 * time.Second, 2 * time.Minute
	// lockTimeout limits the wait for a locked package database.
	lockTimeout = 10 * time.Minute
)

// buildRemedy is the remedy for a client that has no programs for a host.
const buildRemedy = `run "` + programs.BuildCommand + `" in a clone of muster, or specify a release with --from`

// packageLock matches the errors of apt, dpkg and rpm for a locked database. Their exit statuses are not specific.
var packageLock = lazyregexp.New(`Could not get lock|locked by another process|can't create transaction lock`)

// resumeScript prints the size and checksum of the part of the file $1 that was uploaded before. It replaces the file
// with a copy, because the receiver of a lost connection may still append to the original.
const resumeScript = `mkdir -p "${1%/*}"; chmod 700 "${1%/*}"; touch "$1"
cp "$1" "$1.copy"; mv "$1.copy" "$1"
echo $(wc -c <"$1") $(sha256sum <"$1")`

// testZstdScript prints why zstd cannot unpack the file $1, or nothing if it can.
const testZstdScript = `output=$(zstd -qt "$1" 2>&1) || echo "exit status $?${output:+: $output}"`

// installScript runs its arguments in the directory $1, and removes that directory. It outlives a lost connection, so
// the installer must not write to the connection, and the next probe waits for the lock.
const installScript = `dir=$1; shift; cd "$dir"; exec 9<.; flock 9
output=$(TMPDIR=$dir "$@" 2>&1 9<&-) || { status=$?; printf '%s\n' "$output"; exit $status; }
cd /; rm -rf "$dir"`

// startScript enables the unit and runs the systemctl command $1.
const startScript = `systemctl --quiet enable muster
systemctl "$1" muster || { journalctl --quiet --no-pager --output cat --lines 20 --identifier muster | tail -n 3; exit 1; }`

// planInstall decides how the host gets the given version. It also obtains the files, so that a damaged release
// changes nothing.
func (p *provisioner) planInstall(ctx context.Context, h *host, version string) (err error) {
	if err := p.verifyForHost(ctx, h); err != nil {
		return err
	}
	switch {
	case h.facts.version == version:
		return nil
	case p.release == nil:
		return fmt.Errorf("muster must be installed, but %w: %s", p.noRelease, buildRemedy)
	case p.release.Version != version && p.From == "":
		remedy := "build that version"
		if semver.Compare("v"+p.release.Version, "v"+version) > 0 {
			remedy = `run "muster swarm upgrade --install" first`
		}
		return fmt.Errorf("the cluster runs version %s, but %s has %s: %s, or specify the cluster's release with --from", version, p.release.Source, p.release.Version, remedy)
	case p.release.Version != version:
		return fmt.Errorf("the cluster runs version %s, but %s has %s: specify the cluster's release with --from", version, p.release.Source, p.release.Version)
	case p.From == "" && !p.release.Has(p.release.Name(h.facts.arch(), release.Tarball)):
		return fmt.Errorf("%s has no programs for %s: %s", p.release.Source, h.facts.arch(), buildRemedy)
	}
	h.format, err = h.facts.chooseFormat(func(f release.Format) bool { return p.release.Has(p.release.Name(h.facts.arch(), f)) })
	if err != nil {
		return err
	}
	p.printf(h, "preparing muster %s for %s from %s", p.release.Version, h.facts.arch(), p.release.Source)
	if h.format != release.Tarball || !h.facts.zstd || !p.release.Has(p.release.Name(h.facts.arch(), release.ZstdTarball)) {
		return p.getFiles(ctx, h, h.format)
	}
	// A partial copy of a release may have only the gzip tarball.
	err = p.getFiles(ctx, h, release.ZstdTarball)
	if err == nil || errors.Is(err, release.ErrChecksum) || ctx.Err() != nil {
		return err
	}
	p.printf(h, "warning: using the larger gzip tarball: %v", err)
	return p.getFiles(ctx, h, release.Tarball)
}

// getFiles selects a format for the host, and obtains its files.
func (p *provisioner) getFiles(ctx context.Context, h *host, format release.Format) error {
	h.format, h.files = format, nil
	for _, name := range p.release.Names(h.facts.arch(), format) {
		f, err := p.release.Get(ctx, name)
		if err != nil {
			return err
		}
		h.files = append(h.files, f)
	}
	return nil
}

// upload copies the files to install into the staging directory. It falls back to gzip if the host's zstd fails.
func (p *provisioner) upload(ctx context.Context, h *host) error {
	for i, f := range h.files {
		if i == 0 || p.env.Screen != nil { // the other file is the small install script
			p.printf(h, "uploading %s", f.Name)
		}
		if err := p.uploadFile(ctx, h, f); err != nil {
			return fmt.Errorf("upload %s: %w", f.Name, err)
		}
	}
	if h.format != release.ZstdTarball {
		return nil
	}
	failure, err := h.shell.run(ctx, testZstdScript, path.Join(stagingDir, h.files[0].Name))
	if err != nil || failure == "" {
		return err
	}
	p.printf(h, "warning: using the larger gzip tarball: zstd failed with %s", failure)
	if err := p.getFiles(ctx, h, release.Tarball); err != nil {
		return err
	}
	return p.upload(ctx, h)
}

func (p *provisioner) uploadFile(ctx context.Context, h *host, f release.File) error {
	to := path.Join(stagingDir, f.Name)
	offset, err := resumeOffset(ctx, h.shell, f, to)
	if err != nil || offset == f.Size {
		return err
	}
	if offset > 0 {
		p.printf(h, "resuming the upload at %s", human.Size(offset))
	}
	content, err := os.Open(f.Path)
	if err != nil {
		return err
	}
	defer content.Close()
	meter := &bytecount.Writer{Now: p.env.Now, Period: progressPeriod, Last: p.env.Now(), Report: func(sent int64) {
		p.printf(h, "uploaded %s of %s", human.Size(offset+sent), human.Size(f.Size))
	}}
	if p.env.Screen == nil {
		meter.Period = logPeriod
	}
	return h.shell.appendFile(ctx, to, io.TeeReader(io.NewSectionReader(content, offset, f.Size), meter), f.Size-offset)
}

// resumeOffset returns the size of the remote file if that file is a prefix of f. Otherwise it empties the file.
func resumeOffset(ctx context.Context, s *shell, f release.File, remote string) (size int64, _ error) {
	output, err := s.run(ctx, resumeScript, remote)
	if err != nil {
		return 0, err
	}
	var theirs string
	if _, err := fmt.Sscan(output, &size, &theirs); err != nil {
		return 0, fmt.Errorf("unexpected output %.100q: %w", output, err)
	}
	ours, err := f.Sum(size)
	if err != nil || ours == theirs {
		return size, err
	}
	_, err = s.run(ctx, `: >"$1"`, remote)
	return 0, err
}

// install installs the uploaded files. It does not restart the daemon.
func (p *provisioner) install(ctx context.Context, h *host) error {
	if err := p.storeHostKey(ctx, h); err != nil {
		return err
	}
	if h.format == "" {
		return nil
	}
	name, prefix := p.release.Name(h.facts.arch(), h.format), "/usr"
	// The client has verified the files, so the installers skip signatures. Otherwise RPM 6 would reject a package that
	// is unsigned, or whose key it has not imported.
	var installer []string
	switch h.format {
	case release.Tarball, release.ZstdTarball:
		prefix, _ = h.facts.prefix() // chooseFormat has checked it
		installer = []string{"env", keyVariable + "=" + noKey, "sh", h.files[1].Name, "--from", ".", "--prefix", prefix}
		if h.format == release.ZstdTarball {
			installer = append(installer, "--zstd")
		}
	case release.Deb:
		installer = []string{"dpkg", "--force-confold", "--install", name}
	case release.RPM:
		installer = []string{"rpm", "--upgrade", "--nosignature", "--oldpackage", "--replacepkgs", name}
	}
	if p.key == noKey { // a package would update the host's keys
		installer = append([]string{"env", keyVariable + "=" + noKey}, installer...)
	}
	if h.facts.version == "" {
		p.printf(h, "installing")
	} else {
		p.printf(h, "installing, in place of version %s", h.facts.version)
	}
	if err := p.runInstaller(ctx, h, stagingDir, installer); err != nil {
		return fmt.Errorf("install %s: %w", name, err)
	}
	h.facts.program, h.facts.version = prefix+programSuffix, p.release.Version
	return nil
}

func (p *provisioner) runInstaller(ctx context.Context, h *host, dir string, installer []string) error {
	return p.runPackageManager(ctx, h, installScript, append([]string{dir}, installer...)...)
}

// runPackageManager waits for a package manager that is in use, as it often is on a new server.
func (p *provisioner) runPackageManager(ctx context.Context, h *host, script string, args ...string) error {
	notify := sync.OnceFunc(func() { p.printf(h, "waiting for another process to release the package manager") })
	_, err := wait.Retry(ctx, wait.Exact(time.Second, time.Second), lockTimeout, func() (string, error) {
		output, err := h.shell.run(ctx, script, args...)
		if err == nil || !packageLock().MatchString(err.Error()) {
			return output, wait.Permanent(err)
		}
		notify()
		return output, err
	})
	return err
}

// start makes the installed version run, unless the host is a cluster member, and then connects to the daemon.
func (p *provisioner) start(ctx context.Context, h *host) (err error) {
	if f := h.facts; f.systemd && f.nodeID == "" {
		action := "start"
		if f.running != "" && f.running != f.version {
			action = "restart"
		}
		p.printf(h, "starting the daemon")
		if _, err := h.shell.run(ctx, startScript, action); err != nil {
			return fmt.Errorf("start the daemon: %w", err)
		}
	}
	h.daemon, err = h.shell.dialDaemon(ctx, h.facts.program, h.target)
	return err
}
