package meter

import (
	"cmp"
	"errors"
	"io/fs"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// maxFile limits how much of a file is read, because a task can create any number of network
// devices.
const maxFile = 256 << 10

// reader reads numbers from the kernel's files and keeps the first error.
type reader struct{ err error }

func (r *reader) required(path string) string {
	text, err := readFile(path)
	if errors.Is(err, unix.ENODEV) || errors.Is(err, unix.ESRCH) {
		err = fs.ErrNotExist // the cgroup or process disappeared during the read
	}
	if err != nil && r.err == nil {
		r.err = &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return text
}

// optional reads a file, treating a missing file as empty.
func (r *reader) optional(path string) string {
	var one reader
	text := one.required(path)
	if !errors.Is(one.err, unix.ENOENT) {
		r.err = cmp.Or(r.err, one.err)
	}
	return text
}

// number parses the first word of text; 0 if text is empty.
func (r *reader) number(text string) uint64 {
	if text == "" {
		return 0
	}
	if end := strings.IndexAny(text, " \n"); end >= 0 {
		text = text[:end]
	}
	n, err := strconv.ParseUint(text, 10, 64)
	r.err = cmp.Or(r.err, err)
	return n
}

// sum adds up the numbers after each occurrence of key at the start of a word. Block I/O files repeat a key for each
// device; other files have each key once.
func (r *reader) sum(text, key string) (sum uint64) {
	for {
		before, after, found := strings.Cut(text, key)
		if !found {
			return sum
		}
		if before == "" || strings.HasSuffix(before, "\n") || strings.HasSuffix(before, " ") {
			sum += r.number(after)
		}
		text = after
	}
}

// readFile reads a kernel file with fewer than half the system calls of os.ReadFile. os.ReadFile would
// register a cgroup file with Go's poller and query its size, which such a file does not report.
func readFile(path string) (string, error) {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return "", err
	}
	defer unix.Close(fd)
	var text strings.Builder
	var buf [4096]byte
	for text.Len() < maxFile {
		n, err := unix.Read(fd, buf[:])
		if err != nil {
			return "", err
		}
		text.Write(buf[:n])
		// The kernel returns all lines that fit in the buffer, so a read that fills less than half of the buffer has
		// reached the end of the file.
		if n < len(buf)/2 {
			break
		}
	}
	return text.String(), nil
}
