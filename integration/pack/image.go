package pack

import (
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/muster/muster/integration/checkout"
)

// format is part of the cache key. Increment it when the same definition should produce different
// bytes.
const format = 2

// Image defines an image.
type Image struct {
	// Name is the image reference, such as "nginx:latest".
	Name string
	// Packages are installed with their dependencies, without their documentation and without running
	// their installation scripts. If busybox-static is included, it provides the commands that are
	// otherwise missing.
	Packages []string
	// Without lists name prefixes of packages to omit, even though other packages depend on them.
	Without []string
	// Files are added to the packages' files, or replace them.
	Files []File
	// Config is the image's default container configuration.
	Config v1.Config
}

// File is one file, directory or link of an image.
type File struct {
	// Path is absolute. Missing parent directories are created.
	Path string
	// Mode holds the type and permissions; a mode of 0 means a file of 0644.
	Mode fs.FileMode
	// Content is the content of a file or the target of a symbolic link.
	Content string
	// UID and GID are the file's owner and group.
	UID, GID int
}

// DefaultCache is a directory of the repository that git ignores and `make clean` removes.
func DefaultCache() string {
	return filepath.Join(checkout.Dir(), ".cache", "images")
}

// Debian packs an image from distribution packages and returns the path of its
// archive, which is in cacheDir and must not be changed.
func Debian(ctx context.Context, cacheDir string, image Image) (string, error) {
	return cached(cacheDir, image, image, func(work string) ([]v1.Layer, error) {
		root := filepath.Join(work, "root")
		if err := unpack(ctx, filepath.Join(cacheDir, "debs"), root, image); err != nil {
			return nil, err
		}
		links, err := applets(ctx, root)
		if err != nil {
			return nil, err
		}
		unpacked, err := tree(root)
		if err != nil {
			return nil, err
		}
		packages, err := layer(work, "packages", append(unpacked, entries(links)...))
		if err != nil {
			return nil, err
		}
		files, err := layer(work, "files", entries(image.Files))
		if err != nil {
			return nil, err
		}
		return []v1.Layer{packages, files}, nil
	})
}

// cached returns the cached archive for key. On a miss, it builds the layers in a temporary
// directory and writes the archive.
func cached(cacheDir string, image Image, key any, layers func(work string) ([]v1.Layer, error)) (string, error) {
	path, err := archivePath(cacheDir, image.Name, key)
	if err != nil {
		return "", err
	}
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return path, err
	}
	if err := os.MkdirAll(cacheDir, 0o755); err != nil {
		return "", err
	}
	work, err := os.MkdirTemp(cacheDir, ".packing-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(work)
	created, err := layers(work)
	if err != nil {
		return "", fmt.Errorf("pack %s: %w", image.Name, err)
	}
	full := filepath.Join(work, "image.tar")
	if err := write(full, image, created); err != nil {
		return "", fmt.Errorf("pack %s: %w", image.Name, err)
	}
	// Rename only a complete archive, so that a concurrent build of the same image never sees a
	// partial one.
	return path, os.Rename(full, path)
}

// archivePath returns the path of an image's archive, derived from all of its inputs.
func archivePath(cacheDir, ref string, key any) (string, error) {
	b, err := json.Marshal([]any{format, runtime.GOARCH, key})
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(b)
	safe := strings.NewReplacer("/", "_", ":", "_").Replace(ref)
	return filepath.Join(cacheDir, safe+"-"+hex.EncodeToString(sum[:8])+".tar"), nil
}

// write writes the layers as an image of the platform that this program runs on.
func write(path string, image Image, layers []v1.Layer) error {
	tag, err := name.NewTag(image.Name)
	if err != nil {
		return err
	}
	img, err := mutate.AppendLayers(empty.Image, layers...)
	if err != nil {
		return err
	}
	file, err := img.ConfigFile()
	if err != nil {
		return err
	}
	file = file.DeepCopy()
	file.OS, file.Architecture = "linux", runtime.GOARCH
	file.Created = v1.Time{Time: epoch()}
	file.Config = image.Config
	if img, err = mutate.ConfigFile(img, file); err != nil {
		return err
	}
	return tarball.WriteToFile(path, tag, img)
}

// epoch is the timestamp of everything in an image.
func epoch() time.Time { return time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC) }

// layer writes members as a layer's tar in the directory work.
func layer(work, desc string, members []entry) (v1.Layer, error) {
	path := filepath.Join(work, desc+".tar")
	if err := writeTar(path, members); err != nil {
		return nil, fmt.Errorf("layer of %s: %w", desc, err)
	}
	return tarball.LayerFromFile(path, tarball.WithCompressionLevel(gzip.BestSpeed), tarball.WithCompressedCaching)
}
