package nodes

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
)

// claims is the directory in which processes reserve [Rack] numbers. It has a subdirectory for each number.
const claims = "/run/muster-racks"

// maxNumber limits the numbers that tests claim, because a number is one octet of an address.
const maxNumber = 250

// claim is the exclusive use of a rack number. It is held through a file lock, which the kernel
// releases when the process exits.
type claim struct {
	number int
	lock   *os.File
}

// claimAny claims the first number that is free. A number is not free if it is in use, or if it is reserved for a rack
// that was left running.
func claimAny() (*claim, error) {
	for n := 1; n <= maxNumber; n++ {
		c, err := claimNumber(n)
		if errors.Is(err, unix.EWOULDBLOCK) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if c.kept() {
			c.release()
			continue
		}
		return c, nil
	}
	return nil, fmt.Errorf("claim a rack: all %d are in use", maxNumber)
}

// claimNumber claims n; it returns EWOULDBLOCK when another process has it.
func claimNumber(n int) (*claim, error) {
	c := &claim{number: n}
	if err := os.MkdirAll(c.directory(), 0o755); err != nil {
		return nil, fmt.Errorf("claim rack %d: %w", n, err)
	}
	f, err := os.OpenFile(c.path("lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if errors.Is(err, os.ErrNotExist) {
		err = unix.EWOULDBLOCK // the previous holder is removing the claim
	}
	if err != nil {
		return nil, fmt.Errorf("claim rack %d: %w", n, err)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		f.Close()
		return nil, fmt.Errorf("claim rack %d: %w", n, err)
	}
	// The previous holder may have ended the claim and deleted the file after we opened it. The lock
	// would then be on a deleted file.
	if !c.holds(f) {
		f.Close()
		return nil, fmt.Errorf("claim rack %d: %w", n, unix.EWOULDBLOCK)
	}
	c.lock = f
	return c, nil
}

// holds reports whether f is still the claim's lock file.
func (c *claim) holds(f *os.File) bool {
	opened, err := f.Stat()
	if err != nil {
		return false
	}
	now, err := os.Stat(c.path("lock"))
	return err == nil && os.SameFile(opened, now)
}

func (c *claim) directory() string       { return filepath.Join(claims, strconv.Itoa(c.number)) }
func (c *claim) path(name string) string { return filepath.Join(c.directory(), name) }

// keep makes the number stay reserved after this process exits.
func (c *claim) keep() error { return os.WriteFile(c.path("keep"), nil, 0o600) }

// kept reports whether an earlier process deliberately left its rack running.
func (c *claim) kept() bool {
	_, err := os.Stat(c.path("keep"))
	return err == nil
}

// setDir records the parent directory of the rack's nodes, for later cleanup or attachment.
func (c *claim) setDir(dir string) error { return os.WriteFile(c.path("dir"), []byte(dir), 0o600) }

// dir returns the recorded directory, or "" if there is none.
func (c *claim) dir() string {
	b, err := os.ReadFile(c.path("dir"))
	if err != nil {
		return ""
	}
	return string(b)
}

// release unlocks the number. A rack that is still running keeps its directory.
func (c *claim) release() { c.lock.Close() }

// end frees the number and deletes its records.
func (c *claim) end() error {
	err := os.RemoveAll(c.directory())
	os.Remove(claims) // succeeds only for the last claim
	c.lock.Close()
	return err
}
