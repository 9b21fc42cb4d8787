package release

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/internal/programs"
	"github.com/muster/muster/tools/install"
)

// sharedFiles are the optional contents of a tarball. Keep them equal to tools/release/pack.
const sharedFiles = "share/doc/muster/* share/man/man1/muster*.1.gz share/bash-completion/completions/muster " +
	"share/fish/vendor_completions.d/muster.fish share/zsh/site-functions/_muster"

// Installation is a muster binary. It has the servers' programs in the directories that tools/build writes. Otherwise it
// must be a node's installation, with its other programs in ../lib/muster or in the same directory.
type Installation struct {
	Program, Version string
	// Arch is the binary's architecture. It is empty if the binary is not for Linux.
	Arch string
}

// programSet is the programs of a node for one architecture.
type programSet struct {
	Installation
	// arch is the programs' architecture. muster is the path of that binary, and lib the directory of the others.
	arch, muster, lib string
	// script is the name of the install script, without the extension.
	script string
}

// Pack returns the installation as a release with tarballs and install scripts, which are created on first use. The
// caller must close the release.
func (in Installation) Pack() (*Release, error) {
	sets, err := in.programSets()
	if err != nil {
		return nil, err
	}
	r := &Release{
		Version: in.Version, Source: "this host's installation", scripts: make(map[string]string),
		files: make(map[string]func(context.Context) (File, error)),
	}
	if !programFile.MatchString(r.Name(sets[0].arch, Tarball)) {
		return nil, fmt.Errorf("this client's version, %q, is not a version number", in.Version)
	}
	if r.temp, err = os.MkdirTemp("", "muster-release-"); err != nil {
		return nil, err
	}
	_, noZstd := exec.LookPath("zstd")
	for _, set := range sets {
		r.addTarball(set, Tarball, set.script+".sh", compressGzip)
		if noZstd == nil {
			r.addTarball(set, ZstdTarball, set.script+"-zstd.sh", compressZstd)
		}
		if !exists(set.lib, programs.Runc) {
			r.withoutRunc = append(r.withoutRunc, set.arch)
		}
	}
	return r, nil
}

// addTarball gives each tarball its own script. A script contains its tarball's checksum, so a common script would
// require packing all tarballs.
func (r *Release) addTarball(set programSet, format Format, script string, compress compressor) {
	name := r.Name(set.arch, format)
	r.scripts[name] = script
	r.files[name] = once(func(ctx context.Context) (File, error) {
		return set.writeTarball(ctx, filepath.Join(r.temp, name), compress)
	})
	r.files[script] = once(func(ctx context.Context) (File, error) { return r.writeScript(ctx, script, name) })
}

// HasServerDirs reports whether tools/build has installed programs for servers with this binary.
func (in Installation) HasServerDirs() bool { return len(in.serverDirs()) > 0 }

// serverDirs ignores the programs of another version, which remain if only the client was replaced.
func (in Installation) serverDirs() (sets []programSet) {
	for _, arch := range programs.Arches() {
		dir := filepath.Join(in.prefix(), programs.ServerDir(arch))
		version, err := os.ReadFile(filepath.Join(dir, programs.VersionFile))
		if err == nil && strings.TrimSpace(string(version)) == in.Version {
			sets = append(sets, programSet{in, arch, filepath.Join(dir, programs.Muster), dir, "install-" + arch})
		}
	}
	return sets
}

func (in Installation) programSets() ([]programSet, error) {
	if sets := in.serverDirs(); len(sets) > 0 {
		return sets, nil
	}
	if in.Arch == "" {
		return nil, errors.New("this client has no programs for Linux")
	}
	lib, err := in.libDir()
	return []programSet{{in, in.Arch, in.Program, lib, "install"}}, err
}

func exists(dir, name string) bool {
	_, err := os.Stat(filepath.Join(dir, name))
	return err == nil
}

// libDir returns the directory that has all the other programs. A directory with only some, such as /usr/bin, may have
// Docker's containerd and runc.
func (in Installation) libDir() (string, error) {
	dirs := []string{filepath.Join(in.prefix(), "lib", "muster"), filepath.Dir(in.Program)}
	for _, dir := range dirs {
		if !slices.ContainsFunc(programs.Lib(), func(name string) bool { return !exists(dir, name) }) {
			return dir, nil
		}
	}
	return "", fmt.Errorf("neither %s nor %s has all programs of a node", dirs[0], dirs[1])
}

func (in Installation) prefix() string { return filepath.Dir(filepath.Dir(in.Program)) }

// writeTarball writes the same bytes for the same installation, so that a later command can resume an upload.
func (s programSet) writeTarball(ctx context.Context, to string, compress compressor) (File, error) {
	f, err := os.Create(to)
	if err != nil {
		return File{}, err
	}
	content, pipe := io.Pipe()
	defer content.Close()
	w := tarball{tar.NewWriter(pipe), "muster-" + s.Version + "-linux-" + s.arch}
	go func() { pipe.CloseWithError(errors.Join(s.addFiles(ctx, w), w.Close())) }()
	if err := errors.Join(compress(ctx, f, content), f.Close()); err != nil {
		return File{}, fmt.Errorf("pack this host's installation: %w", err)
	}
	return stat(to)
}

// compressor writes the compressed content of from.
type compressor func(ctx context.Context, to io.Writer, from io.Reader) error

func compressGzip(_ context.Context, to io.Writer, from io.Reader) error {
	w, _ := gzip.NewWriterLevel(to, gzip.BestSpeed) // the level is valid
	_, err := io.Copy(w, from)
	return errors.Join(err, w.Close())
}

// compressZstd runs the zstd command, because the Go library has no long-distance matching. See ../DESIGN.md.
func compressZstd(ctx context.Context, to io.Writer, from io.Reader) error {
	cmd := exec.CommandContext(ctx, "zstd", "-10", "-T4", "--long=27", "--zstd=ldmMinMatch=32,ldmHashLog=22")
	cmd.Stdin, cmd.Stdout = from, to
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("run zstd: %w", err)
	}
	return nil
}

// addFiles sets the modes itself, because files on Windows have no executable bit.
func (s programSet) addFiles(ctx context.Context, w tarball) error {
	errs := []error{w.addEmbedded(), w.addFile(ctx, "bin/muster", 0o755, s.muster)}
	for _, name := range programs.Lib() {
		if name != programs.Runc || exists(s.lib, name) {
			errs = append(errs, w.addFile(ctx, "lib/muster/"+name, 0o755, filepath.Join(s.lib, name)))
		}
	}
	for pattern := range strings.FieldsSeq(sharedFiles) {
		names, _ := fs.Glob(os.DirFS(s.prefix()), pattern) // the patterns are valid
		for _, name := range names {
			errs = append(errs, w.addFile(ctx, name, 0o644, filepath.Join(s.prefix(), name)))
		}
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return errors.Join(errs...)
}

func (r *Release) writeScript(ctx context.Context, name, tarballName string) (File, error) {
	packed, err := r.Get(ctx, tarballName)
	if err != nil {
		return File{}, err
	}
	sum, err := packed.Sum(packed.Size)
	if err != nil {
		return File{}, err
	}
	template, err := install.Files.ReadFile(Script)
	if err != nil {
		return File{}, err
	}
	script := strings.NewReplacer("@VERSION@", r.Version, "@URL@", "", "@CHECKSUMS@", sum+"  "+tarballName).Replace(string(template))
	to := filepath.Join(r.temp, name)
	if err := os.WriteFile(to, []byte(script), 0o644); err != nil {
		return File{}, err
	}
	return stat(to)
}

// tarball writes files below the directory root.
type tarball struct {
	*tar.Writer
	root string
}

func (w tarball) add(name string, mode, size int64, content io.Reader) error {
	// GNU tar warns about a modification time of 0.
	if err := w.WriteHeader(&tar.Header{Name: path.Join(w.root, name), Mode: mode, Size: size, ModTime: time.Unix(1, 0)}); err != nil {
		return err
	}
	_, err := io.Copy(w, content)
	return err
}

func (w tarball) addFile(ctx context.Context, name string, mode int64, from string) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	f, err := os.Open(from)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || info.IsDir() {
		return err
	}
	return w.add(name, mode, info.Size(), f)
}

// addEmbedded adds the systemd unit and the host configuration.
func (w tarball) addEmbedded() error {
	return fs.WalkDir(install.Files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || name == Script {
			return err
		}
		data, err := install.Files.ReadFile(name)
		if err != nil {
			return err
		}
		if name == "muster.service" {
			name, data = "lib/systemd/system/"+name, bytes.ReplaceAll(data, []byte("@PREFIX@"), []byte("/usr/local"))
		}
		return w.add(name, 0o644, int64(len(data)), bytes.NewReader(data))
	})
}
