//go:build linux

package archive

import (
	"path"
	"strings"

	"golang.org/x/sys/unix"
)

// maxLinks is how many symbolic links Linux follows in one path.
const maxLinks = 40

// Resolve returns the absolute path of name after following all symbolic links in it. The path need
// not exist. It returns "" for a link loop.
func (r Root) Resolve(name string) string {
	resolved := "/"
	for links := 0; name != ""; {
		var element string
		element, name, _ = strings.Cut(name, "/")
		next := path.Join(resolved, element)
		target, isLink := r.readlink(next)
		if !isLink {
			resolved = next
			continue
		}
		if links++; links > maxLinks {
			return ""
		}
		if path.IsAbs(target) {
			resolved = "/"
		}
		name = target + "/" + name
	}
	return resolved
}

func (r Root) readlink(name string) (target string, ok bool) {
	fd, err := r.open(name, false)
	if err != nil {
		return "", false
	}
	defer unix.Close(fd)
	buffer := make([]byte, unix.PathMax)
	n, err := unix.Readlinkat(fd, "", buffer)
	if err != nil || isKernelFile(fd) {
		return "", false
	}
	return string(buffer[:n]), true
}
