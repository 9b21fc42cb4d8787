package delta

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/muster/muster/internal/treesync"
)

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// rename renames a file or directory durably.
func rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return treesync.Files(filepath.Dir(to))
}

// eachName lists a directory that may not exist, without loading all names.
func eachName(dir string, visit func(name string) error) error {
	f, err := os.Open(dir)
	if err == nil {
		defer f.Close()
	}
	for err == nil {
		var names []string
		names, err = f.Readdirnames(256)
		for _, name := range names {
			if err := visit(name); err != nil {
				return err
			}
		}
	}
	if errors.Is(err, io.EOF) || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// removeEntries empties a directory, except for the given names.
func removeEntries(dir string, except ...string) error {
	return eachName(dir, func(name string) error {
		if slices.Contains(except, name) {
			return nil
		}
		return os.RemoveAll(filepath.Join(dir, name))
	})
}
