package devices

import (
	"io/fs"
	"slices"
	"unicode/utf8"
)

// maxListed bounds the paths in bytes: every manager keeps them for every node.
const maxListed = 16 << 10

// unlisted are directories that change all the time, hold no devices, or only have
// further names for each one.
func unlisted() []string {
	return []string{"dev/block", "dev/char", "dev/cpu", "dev/hugepages", "dev/mqueue", "dev/pts", "dev/shm"}
}

// paths lists the devices and links in dev of root. What cannot be listed is
// represented by its directory, with a slash at the end.
func paths(root fs.FS) (list []string) {
	size := 0
	err := fs.WalkDir(root, "dev", func(path string, d fs.DirEntry, err error) error {
		switch {
		case !utf8.ValidString(path): // no spec could name it
		case err != nil || d.IsDir() && slices.Contains(unlisted(), path):
			list = append(list, "/"+path+"/")
			return fs.SkipDir
		case d.Type()&(fs.ModeDevice|fs.ModeSymlink) != 0:
			list, size = append(list, "/"+path), size+len(path)
		}
		return nil
	})
	if err != nil || size > maxListed {
		return []string{"/dev/"}
	}
	return list
}
