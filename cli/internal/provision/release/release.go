// Package release provides the verified files of one release, from a directory, a web server or this host's own
// installation.
package release

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/textfile"
)

// Script is the name of the install script.
const Script = "install.sh"

const (
	sumsFile    = "SHA256SUMS"
	maxSumsSize = 1 << 20
)

// ErrChecksum is the error of a file that differs from the release's checksum.
var ErrChecksum = errors.New("does not match its checksum")

// Format is a file format for a node's programs. The value is the file name's extension.
type Format string

// The formats.
const (
	Tarball Format = "tar.gz"
	Deb     Format = "deb"
	RPM     Format = "rpm"
)

// ZstdTarball has the same content as Tarball, and is a third smaller.
const ZstdTarball Format = "tar.zst"

// The patterns admit no shell syntax, because names and versions become part of remote commands.
var (
	sumsLine    = lazyregexp.New(`^([0-9a-f]{64}) [ *](\S+)$`)
	programFile = lazyregexp.New(`^muster-(\d[0-9A-Za-z.+-]*)-linux-\w+\.(?:tar\.gz|tar\.zst|deb|rpm)$`)
)

// File is a local file of a release, which matches its checksum.
type File struct {
	Name, Path string
	Size       int64
}

// Release is one version of muster. It is safe for concurrent use.
type Release struct {
	Version string
	// Source describes the release's location, for messages.
	Source string

	files map[string]func(context.Context) (File, error)
	// sums is the content of the checksum file. It is read once, so that the signature covers the checksums in use.
	sums      []byte
	signature func(context.Context) (File, error)
	// temp is the directory of downloaded or generated files, if any.
	temp string
	// scripts has the install script of each tarball that does not use Script.
	scripts map[string]string
	// withoutRunc lists the architectures whose tarballs have no runc.
	withoutRunc []string
}

// Open reads the list of files in a directory or below an HTTP or HTTPS URL. It starts to verify a directory's
// tarballs, so that the caller can log in to the hosts meanwhile. The caller must close the release.
func Open(ctx context.Context, from string) (*Release, error) {
	r := &Release{Source: from, files: make(map[string]func(context.Context) (File, error))}
	locate := func(_ context.Context, name string) (string, error) { return filepath.Join(from, name), nil }
	if strings.Contains(from, "://") {
		server, err := newServer(from)
		if err != nil {
			return nil, err
		}
		r.Source, r.temp, locate = server.base.Redacted(), server.dir, server.download
	}
	if info, err := os.Stat(from); err == nil && !info.IsDir() {
		return nil, fmt.Errorf("%s is a file: specify the release's directory, which also has %s", from, sumsFile)
	}
	if err := r.index(ctx, locate); err != nil {
		r.Close()
		return nil, fmt.Errorf("%s is not a release: %w", r.Source, err)
	}
	for name, get := range r.files {
		if r.temp == "" && strings.Contains(name, ".tar.") {
			go func() { _, _ = get(ctx) }() // Get returns the result
		}
	}
	return r, nil
}

// index reads the checksums. locate returns the local path of a release's file.
func (r *Release) index(ctx context.Context, locate func(ctx context.Context, name string) (string, error)) error {
	path, err := locate(ctx, sumsFile)
	if err != nil {
		return err
	}
	if r.sums, err = readSums(path); err != nil {
		return err
	}
	r.signature = once(func(ctx context.Context) (File, error) {
		path, err := locate(ctx, signatureFile)
		if err != nil {
			return File{}, err
		}
		return stat(path)
	})
	for name, sum := range parseSums(r.sums) {
		switch m := programFile().FindStringSubmatch(name); {
		case m == nil && name != Script && name != rotationFile:
			continue
		case m == nil:
		case r.Version != "" && r.Version != m[1]:
			return fmt.Errorf("%s lists both version %s and version %s", sumsFile, min(r.Version, m[1]), max(r.Version, m[1]))
		default:
			r.Version = m[1]
		}
		r.files[name] = once(func(ctx context.Context) (File, error) {
			path, err := locate(ctx, name)
			if err != nil {
				return File{}, err
			}
			return verify(path, sum)
		})
	}
	if r.Version == "" {
		return fmt.Errorf("%s lists no package for Linux", sumsFile)
	}
	return nil
}

func readSums(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, maxSumsSize))
}

// parseSums returns the checksum for each file name.
func parseSums(data []byte) map[string]string {
	sums := make(map[string]string)
	for line := range strings.Lines(string(textfile.Decode(data))) {
		if m := sumsLine().FindStringSubmatch(strings.TrimSpace(line)); m != nil {
			sums[m[2]] = m[1]
		}
	}
	return sums
}

// Name returns the file name of the programs for an architecture, such as "arm64".
func (r *Release) Name(arch string, format Format) string {
	return fmt.Sprintf("muster-%s-linux-%s.%s", r.Version, arch, format)
}

// Names returns the files of an installation: a package, or a tarball and then its install script.
func (r *Release) Names(arch string, format Format) []string {
	name := r.Name(arch, format)
	if format == Deb || format == RPM {
		return []string{name}
	}
	return []string{name, cmp.Or(r.scripts[name], Script)}
}

// OmitsRunc reports whether a host of this architecture needs its own runc.
func (r *Release) OmitsRunc(arch string) bool { return slices.Contains(r.withoutRunc, arch) }

// Has reports whether the release lists a file.
func (r *Release) Has(name string) bool { return r.files[name] != nil }

// Get returns a file. Each file is downloaded and verified once.
func (r *Release) Get(ctx context.Context, name string) (File, error) {
	if !r.Has(name) {
		return File{}, fmt.Errorf("%s has no %s", r.Source, name)
	}
	return r.files[name](ctx)
}

// Close removes the temporary files.
func (r *Release) Close() {
	if r.temp != "" {
		os.RemoveAll(r.temp)
	}
}

// Sum returns the SHA-256, in hex, of the first n bytes of the file.
func (f File) Sum(n int64) (string, error) {
	content, err := os.Open(f.Path)
	if err != nil {
		return "", err
	}
	defer content.Close()
	hash := sha256.New()
	_, err = io.Copy(hash, io.LimitReader(content, n))
	return hex.EncodeToString(hash.Sum(nil)), err
}

func stat(path string) (File, error) {
	info, err := os.Stat(path)
	if err != nil {
		return File{}, err
	}
	return File{Name: info.Name(), Path: path, Size: info.Size()}, nil
}

func verify(path, want string) (File, error) {
	f, err := stat(path)
	if err != nil {
		return f, fmt.Errorf("the release on this computer is incomplete: %w", err)
	}
	sum, err := f.Sum(f.Size)
	if err == nil && sum != want {
		err = fmt.Errorf("%s %w in %s", f.Name, ErrChecksum, sumsFile)
	}
	return f, err
}

// once returns a function that calls get with its first caller's context, and then repeats the result.
func once(get func(context.Context) (File, error)) func(context.Context) (File, error) {
	var (
		first sync.Once
		f     File
		err   error
	)
	return func(ctx context.Context) (File, error) {
		first.Do(func() { f, err = get(ctx) })
		return f, err
	}
}
