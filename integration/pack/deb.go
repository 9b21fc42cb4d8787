package pack

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/wait"
)

// unpack extracts the image's packages and their dependencies into the directory root. Downloads are
// cached in the directory debs.
func unpack(ctx context.Context, debs, root string, image Image) error {
	if err := linkMergedUsr(root); err != nil {
		return err
	}
	files, err := download(ctx, debs, image.Packages)
	if err != nil {
		return err
	}
	for _, deb := range files {
		if slices.ContainsFunc(image.Without, func(name string) bool { return strings.HasPrefix(filepath.Base(deb), name) }) {
			continue
		}
		if err := extract(ctx, deb, root); err != nil {
			return fmt.Errorf("unpack %s: %w", filepath.Base(deb), err)
		}
	}
	return nil
}

// linkMergedUsr creates /bin, /lib and so on in root as links into /usr, as on an installed system.
// Packages may use either path.
func linkMergedUsr(root string) error {
	dirs := []string{"bin", "sbin", "lib"}
	if archHas64() {
		dirs = append(dirs, "lib64")
	}
	for _, dir := range dirs {
		if err := os.MkdirAll(filepath.Join(root, "usr", dir), 0o755); err != nil {
			return err
		}
		if err := os.Symlink("usr/"+dir, filepath.Join(root, dir)); err != nil {
			return err
		}
	}
	return nil
}

// archHas64 reports whether this architecture's loader is in /lib64.
func archHas64() bool {
	_, err := os.Stat("/lib64")
	return err == nil
}

// download fetches the packages and all their dependencies into dir, as for a host with nothing
// installed, and returns the files in installation order.
func download(ctx context.Context, dir string, packages []string) ([]string, error) {
	none := filepath.Join(dir, "none")
	for _, partial := range []string{dir, none} {
		if err := os.MkdirAll(filepath.Join(partial, "partial"), 0o755); err != nil {
			return nil, err
		}
	}
	unlock, err := lock(ctx, filepath.Join(dir, "lock"))
	if err != nil {
		return nil, err
	}
	defer unlock()
	status := filepath.Join(dir, "status")
	if err := os.WriteFile(status, nil, 0o644); err != nil {
		return nil, err
	}
	apt := func(archives, action string) (string, error) {
		return run(ctx, "apt-get", append([]string{
			"-o", "Dir::State::status=" + status,
			"-o", "Dir::Cache::archives=" + archives + "/",
			// Set the cache files explicitly, because the apt configuration of container images disables them.
			"-o", "Dir::Cache::srcpkgcache=" + filepath.Join(dir, "index.bin"),
			"-o", "Dir::Cache::pkgcache=" + filepath.Join(dir, "status.bin"),
			"-o", "Debug::NoLocking=1", // we lock dir ourselves, and apt only reads the system's state
			"-o", "APT::Sandbox::User=root", // the sandbox's user might have no access to dir
			"--yes", "--quiet", "--no-install-recommends", action, "install",
		}, packages...)...)
	}
	// apt lists only files that are not downloaded yet, so give it an empty directory.
	list, err := apt(none, "--print-uris")
	if err != nil {
		// The package lists may never have been fetched on this host.
		if _, updated := run(ctx, "apt-get", "--quiet", "update"); updated != nil {
			return nil, errors.Join(err, updated)
		}
		if list, err = apt(none, "--print-uris"); err != nil {
			return nil, err
		}
	}
	if _, err := apt(dir, "--download-only"); err != nil {
		return nil, err
	}
	return debsOf(dir, list)
}

// lock waits until no other process has the lock on the file path, or ctx ends.
func lock(ctx context.Context, path string) (unlock func(), err error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	for {
		err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			return func() { f.Close() }, nil
		}
		if !wait.Sleep(ctx, 100*time.Millisecond) {
			f.Close()
			return nil, fmt.Errorf("wait for the lock %s: %w", path, context.Cause(ctx))
		}
	}
}

// debsOf finds the files that apt's "'URI' FILE SIZE HASH" lines name.
func debsOf(dir, list string) ([]string, error) {
	var files []string
	for line := range strings.Lines(list) {
		fields := strings.Fields(line)
		if len(fields) < 2 || !strings.HasPrefix(fields[0], "'") {
			continue
		}
		files = append(files, filepath.Join(dir, fields[1]))
	}
	if len(files) == 0 {
		return nil, fmt.Errorf("apt-get lists no package to download:\n%s", list)
	}
	return files, nil
}

// excludedPaths lists the parts of packages that no container reads.
func excludedPaths() []string {
	return []string{
		"./usr/share/doc", "./usr/share/man", "./usr/share/info", "./usr/share/locale",
		"./usr/share/lintian", "./usr/share/bash-completion", "./usr/share/debconf", "./usr/share/perl5",
		"./usr/lib/systemd", "./lib/systemd", "./etc/init.d", "./etc/logrotate.d", "./etc/ufw",
		"./usr/lib/*/gconv", "./usr/share/vim",
	}
}

// extract unpacks one package into root, following the existing directory links.
func extract(ctx context.Context, deb, root string) error {
	args := []string{"--extract", "--directory", root, "--numeric-owner", "--same-permissions", "--keep-directory-symlink"}
	for _, path := range excludedPaths() {
		args = append(args, "--exclude="+path)
	}
	tar := exec.CommandContext(ctx, "tar", args...)
	dpkg := exec.CommandContext(ctx, "dpkg-deb", "--fsys-tarfile", deb)
	pipe, err := dpkg.StdoutPipe()
	if err != nil {
		return err
	}
	var complaints strings.Builder
	tar.Stdin, tar.Stderr = pipe, &complaints
	if err := dpkg.Start(); err != nil {
		return err
	}
	tarred := tar.Run()
	if err := errors.Join(tarred, dpkg.Wait()); err != nil {
		return fmt.Errorf("%w: %s", err, strings.TrimSpace(complaints.String()))
	}
	return nil
}

// run runs a command and returns its stdout.
func run(ctx context.Context, name string, args ...string) (string, error) {
	return output(command(ctx, name, args...))
}

// command prepares a noninteractive command in the C locale.
func command(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = append(os.Environ(), "DEBIAN_FRONTEND=noninteractive", "LC_ALL=C")
	return cmd
}

// output runs a command. The error includes its stderr.
func output(cmd *exec.Cmd) (string, error) {
	var stdout, stderr strings.Builder
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(cmd.Args, " "), err, strings.TrimSpace(stderr.String()))
	}
	return stdout.String(), nil
}
