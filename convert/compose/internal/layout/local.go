package layout

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/muster/muster/internal/volume/project"
	"github.com/muster/muster/proto/file"
)

// local describes what the client has at a path.
type local struct {
	missing, isFile bool
	// hasFiles is true unless the path is missing, is an empty file, or has only directories and placeholders.
	hasFiles bool
	// mayHaveState is true if a directory has a file that is neither code nor configuration.
	mayHaveState bool
	// database is the relative path of a database's file.
	database string
	// unreadable is true if the user may not list a directory, which is typical after a container has written it.
	unreadable bool
	// large is true if the files exceed the size of a config.
	large    bool
	isSource bool
	// directories is complete only if hasFiles is false.
	directories []string
}

// inspect examines a path, except for the relative paths in skip.
func inspect(abs string, skip []string) (l local) {
	if _, err := os.Lstat(abs); errors.Is(err, fs.ErrNotExist) {
		return local{missing: true}
	}
	info, err := os.Stat(abs)
	switch {
	case err != nil:
		return local{hasFiles: true, unreadable: errors.Is(err, fs.ErrPermission)} // an upload or an import reports the error
	case !info.IsDir():
		return local{isFile: true, hasFiles: info.Size() > 0}
	}
	top, _ := os.ReadDir(abs) // the walk gets the same error
	l.isSource = slices.ContainsFunc(top, func(e fs.DirEntry) bool { return isListed(sourceNames, e.Name()) })
	var size int64
	_ = fs.WalkDir(os.DirFS(abs), ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			l.hasFiles, l.unreadable = true, true
		case slices.Contains(skip, name) && d.IsDir():
			return fs.SkipDir
		case d.IsDir():
			l.directories = append(l.directories, name)
		case !slices.Contains(skip, name) && !isListed(placeholders, d.Name()):
			size += l.addFile(name, d)
		}
		if l.large = size > int64(file.MaxSize(file.Config)); l.large || l.unreadable || l.database != "" {
			return fs.SkipAll
		}
		return nil
	})
	return l
}

// inspectContent is like inspect for a path of the project. The compose file is not content of its own directory,
// which some applications mount to store their state there.
func (l *Layout) inspectContent(p string, skip []string) local {
	if p == "." {
		skip = slices.Concat(skip, strings.Fields(composeNames))
	}
	return inspect(l.abs(p), skip)
}

// addFile records a file, and returns about its size in an archive.
func (l *local) addFile(name string, d fs.DirEntry) int64 {
	const header = 512
	l.hasFiles = true
	l.mayHaveState = l.mayHaveState || !isAuthoredFile(path.Base(name))
	if isDatabaseFile(path.Base(name)) {
		l.database = name
	}
	info, err := d.Info()
	if err != nil {
		return header
	}
	return header + info.Size()
}

// abs returns the client's path for a path of the layout.
func (l *Layout) abs(p string) string {
	switch {
	case path.IsAbs(p):
		return filepath.FromSlash(p)
	case project.IsOutside(p):
		return filepath.Join(l.in.Home, strings.TrimPrefix(p, project.Home))
	}
	return filepath.Join(l.in.Dir, filepath.FromSlash(p))
}

func stat(abs string) (exists, isDir bool) {
	info, err := os.Stat(abs)
	return err == nil, err == nil && info.IsDir()
}
