package restic

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// maxPath is the kernel's limit for the length of a path, in bytes.
const maxPath = 4096

// ErrNoDirectory is returned by a [Tree] for a path that is missing, or is not a directory.
var ErrNoDirectory = errors.New("no such directory")

// Tree reads the files of one backup of a volume. Its paths are clean, start with a slash, and follow no symbolic link.
type Tree interface {
	// List calls each for the entries of a directory.
	List(ctx context.Context, dir string, recursive bool, each func(*nodepb.BackupFile) error) error
	// Dump writes the content of a regular file, or a directory as a tar archive.
	Dump(ctx context.Context, name string, w io.Writer) error
}

// browser is an [Engine] that reads single files. Like [marker], it cannot be part of Engine.
type browser interface {
	Browse(ctx context.Context, r *nodepb.Repository, id string) (Tree, error)
}

func browse(ctx context.Context, e Engine, r *nodepb.Repository, id string) (Tree, error) {
	b, ok := e.(browser)
	if !ok {
		return nil, fmt.Errorf("the backup engine cannot read single files: %w", errdefs.ErrNotImplemented)
	}
	return b.Browse(ctx, r, id)
}

// CleanPath returns the absolute form of a user's path in a volume.
func CleanPath(name string) (string, error) {
	if len(name) > maxPath || strings.ContainsRune(name, 0) || slices.Contains(strings.Split(name, "/"), "..") {
		return "", errtext.Invalidf(`path %s: use at most %d bytes from the volume's root, without ".."`, text.Quote(name), maxPath)
	}
	return path.Clean("/" + name), nil
}

// ListFiles calls each for the entries that a request selects.
func ListFiles(ctx context.Context, e Engine, r *nodepb.ListBackupFilesRequest, each func(*nodepb.BackupFile) error) error {
	tree, file, err := openFile(ctx, e, r.GetRepository(), r.GetBackupId(), r.GetPath())
	switch {
	case err != nil:
		return err
	case fs.FileMode(file.GetMode()).IsDir():
		return tree.List(ctx, file.GetPath(), r.GetRecursive(), each)
	}
	return each(file)
}

// ReadFile calls start with the entry that a request selects, and then writes its content.
func ReadFile(ctx context.Context, e Engine, r *nodepb.ReadBackupFileRequest, start func(*nodepb.BackupFile) error, w io.Writer) error {
	tree, file, err := openFile(ctx, e, r.GetRepository(), r.GetBackupId(), r.GetPath())
	switch mode := fs.FileMode(file.GetMode()); {
	case err != nil:
		return err
	case mode.Type() == fs.ModeSymlink:
		return errtext.Invalidf("%s is a symbolic link to %s: specify the target's path in the volume", text.Quote(file.GetPath()), text.Quote(file.GetLinkTarget()))
	case !mode.IsRegular() && !mode.IsDir():
		return errtext.Invalidf("%s is a pipe, a socket or a device: specify a regular file or a directory", text.Quote(file.GetPath()))
	}
	if err := start(file); err != nil {
		return err
	}
	return tree.Dump(ctx, file.GetPath(), w)
}

// openFile returns the tree of a backup, and the entry at a user's path.
func openFile(ctx context.Context, e Engine, r *nodepb.Repository, id, name string) (_ Tree, found *nodepb.BackupFile, _ error) {
	name, err := CleanPath(name)
	if err != nil {
		return nil, nil, err
	}
	tree, err := browse(ctx, e, r, id)
	if err != nil || name == "/" {
		return tree, &nodepb.BackupFile{Path: name, Mode: uint32(fs.ModeDir)}, err
	}
	err = tree.List(ctx, path.Dir(name), false, func(f *nodepb.BackupFile) error {
		if f.GetPath() == name {
			found = f
		}
		return nil
	})
	if errors.Is(err, ErrNoDirectory) || err == nil && found == nil {
		err = errdefs.ErrNotFound.WithMessage(fmt.Sprintf("backup %.8s has no file %s (a path starts at the volume's root, and follows no symbolic link)", id, text.Quote(name)))
	}
	return tree, found, err
}
