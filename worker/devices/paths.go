package devices

import (
	"io/fs"
	"slices"
	"unicode/utf8"
)

// maxListed limits the total size in bytes of the device paths that a node reports, because every manager stores the
// paths of every node.
const maxListed = 16 << 10

// unlisted returns the directories that change constantly, contain no devices, or contain only
// aliases of devices.
func unlisted() []string {
	return []string{"dev/block", "dev/char", "dev/cpu", "dev/hugepages", "dev/mqueue", "dev/pts", "dev/shm"}
}

// paths lists the devices and links under dev in root. A directory that is unreadable or skipped (see unlisted) appears
// as its own path with a trailing slash. If the paths exceed maxListed, the result is only "/dev/".
func paths(root fs.FS) (list []string) {
	size := 0
	err := fs.WalkDir(root, "dev", func(path string, d fs.DirEntry, err error) error {
		switch {
		case !utf8.ValidString(path): // a spec cannot refer to such a path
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
