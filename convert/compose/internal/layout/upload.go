package layout

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/muster/muster/internal/volume/project"
	"github.com/muster/muster/proto/configtree"
	"github.com/muster/muster/proto/file"
)

// ErrMissingFile is the error of [Layout.Upload] for a path that has a file's name and does not exist.
var ErrMissingFile = errors.New("the file does not exist")

// ErrUnlisted is the error of [Layout.Upload] for files outside the project that the user has not chosen to upload.
var ErrUnlisted = errors.New("the path is not listed for an upload")

// Upload is the content of a path that is copied to the nodes.
type Upload struct {
	// Tree is an archive of proto/configtree.
	Tree []byte
	// Missing is true if the client does not have the path, and Kept if Tree is the stack's earlier upload.
	Missing, Kept bool
	// Listed is true if the user has chosen the upload.
	Listed bool
	// HasTemplate is true for a directory of configuration with a template, from which an entrypoint generates the rest.
	HasTemplate bool
	// Database is the relative path of a database's file in the tree, if there is one.
	Database string
	// Excluded are the relative paths that Tree omits, because they are volumes.
	Excluded []string
}

// Upload packs a path for which [Layout.Locate] returns false.
func (l *Layout) Upload(p string) (u Upload, err error) {
	u.Excluded = l.rootsBelow(p)
	found := inspect(l.abs(p), u.Excluded)
	u.Missing, u.Database = found.missing, found.database
	u.Listed = slices.Contains(l.in.Upload, p)
	if u.Listed && found.isFile && isDatabaseFile(path.Base(p)) {
		u.Database = path.Base(p)
	}
	// An empty copy would let the next deploy turn the path into a volume.
	isPlaceholder := !found.hasFiles && !found.isFile && l.isWritten(p) && !u.Listed
	switch {
	case l.hasCopy(p) && (found.missing || isPlaceholder):
		u.Tree, u.Kept = l.in.Copies[p], true
	case found.missing && l.isFile(p):
		err = ErrMissingFile
	case found.missing:
		u.Tree, err = configtree.Encode([]configtree.Entry{directory(".")})
	case (found.hasFiles || found.isFile) && !l.mayUpload(p):
		err = ErrUnlisted
	case len(u.Excluded) == 0:
		u.Tree, err = configtree.Pack(l.abs(p))
	default:
		u.Tree, err = packWithout(l.abs(p), u.Excluded)
	}
	u.HasTemplate = l.isConfiguration(p) && hasTemplate(u.Tree)
	return u, err
}

// isConfiguration reports whether all writable mounts of a path are where programs read their configuration.
func (l *Layout) isConfiguration(p string) bool {
	return !slices.ContainsFunc(l.mounts[p], func(m Mount) bool { return !m.ReadOnly && !isConfigTarget(path.Clean(m.Target)) })
}

func hasTemplate(tree []byte) bool {
	entries, _ := configtree.Parse(tree) // fails if there is no tree
	return slices.ContainsFunc(entries, func(e configtree.Entry) bool { return isListed(templateExtensions, path.Ext(e.Path)) })
}

// mayUpload reports whether the client's files at a path may be copied to the cluster. A path outside the project was
// meant for the nodes, and the client's files there may be personal.
func (l *Layout) mayUpload(p string) bool {
	return !project.IsOutside(p) || slices.Contains(l.in.Upload, p)
}

func directory(name string) configtree.Entry {
	return configtree.Entry{Path: name, Type: fs.ModeDir, Executable: true}
}

// HasContent reports whether a tree is a file, or a directory with more than placeholders.
func HasContent(tree []byte) bool {
	entries, _ := configtree.Parse(tree) // fails if there is no tree
	return slices.ContainsFunc(entries, func(e configtree.Entry) bool {
		return !e.Type.IsDir() && !isListed(placeholders, path.Base(e.Path))
	})
}

// packWithout is like [configtree.Pack] for a directory, but does not read the excluded paths.
func packWithout(root string, excluded []string) ([]byte, error) {
	var entries []configtree.Entry
	size := 0
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, d fs.DirEntry, err error) error {
		isExcluded := slices.Contains(excluded, name)
		switch {
		case err != nil:
			return err
		case isExcluded && d.IsDir():
			return fs.SkipDir
		case isExcluded:
			return nil
		}
		e, err := readEntry(filepath.Join(root, filepath.FromSlash(name)), d)
		e.Path = name
		entries = append(entries, e)
		if size += len(e.Content); size > file.MaxSize(file.Config) {
			return configtree.ErrTooLarge
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	tree, err := configtree.Encode(entries)
	if len(tree) > file.MaxSize(file.Config) {
		return nil, configtree.ErrTooLarge
	}
	return tree, err
}

func readEntry(abs string, d fs.DirEntry) (configtree.Entry, error) {
	if d.IsDir() {
		return directory(""), nil
	}
	if d.Type() == fs.ModeSymlink {
		target, err := os.Readlink(abs)
		return configtree.Entry{Type: fs.ModeSymlink, Content: []byte(filepath.ToSlash(target))}, err
	}
	tree, err := configtree.Pack(abs)
	if err != nil {
		return configtree.Entry{}, err
	}
	entries, err := configtree.Parse(tree)
	if err != nil {
		return configtree.Entry{}, err
	}
	return entries[0], nil
}
