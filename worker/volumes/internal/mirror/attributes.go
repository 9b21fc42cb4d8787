package mirror

import (
	"errors"
	"fmt"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/hostattr"
)

// maxXattr is the kernel's limit for an extended attribute, and for the list of their names.
const maxXattr = 64 << 10

// copyAttributes sets only the attributes that differ, so that an equal file keeps its change time. It sets the owner
// first, because that clears set-ID bits and capabilities.
func (p *pass) copyAttributes(e *entry) error {
	if e.have.Uid != e.want.Uid || e.have.Gid != e.want.Gid {
		if err := unix.Fchownat(e.dir.target, e.name, int(e.want.Uid), int(e.want.Gid), unix.AT_SYMLINK_NOFOLLOW); err != nil {
			return err
		}
	}
	if err := p.copyXattrs(e); err != nil {
		return err
	}
	if err := e.statTarget(); err != nil {
		return err
	}
	if e.have.Mode != e.want.Mode && kind(&e.have) != unix.S_IFLNK { // chmod would follow the link
		if err := unix.Fchmodat(e.dir.target, e.name, e.want.Mode&^unix.S_IFMT, 0); err != nil {
			return err
		}
	}
	if e.have.Mtim == e.want.Mtim {
		return nil
	}
	return unix.UtimesNanoAt(e.dir.target, e.name, []unix.Timespec{{Nsec: unix.UTIME_OMIT}, e.want.Mtim}, unix.AT_SYMLINK_NOFOLLOW)
}

// copyXattrs also removes attributes, such as an ACL that the copy has inherited from its directory.
func (p *pass) copyXattrs(e *entry) error {
	want, err := p.xattrs(fdPath(e.fd), unix.Listxattr, unix.Getxattr)
	if err != nil {
		return err
	}
	have, err := p.xattrs(e.target(), unix.Llistxattr, unix.Lgetxattr)
	if err != nil {
		return err
	}
	for name := range have {
		if _, wanted := want[name]; wanted {
			continue
		}
		if err := unix.Lremovexattr(e.target(), name); err != nil {
			return fmt.Errorf("remove attribute %s: %w", text.Quote(name), err)
		}
	}
	for name, value := range want {
		if old, ok := have[name]; ok && old == value {
			continue
		}
		if err := unix.Lsetxattr(e.target(), name, []byte(value), 0); err != nil {
			return fmt.Errorf("set attribute %s: %w", text.Quote(name), err)
		}
	}
	return nil
}

func (p *pass) xattrs(file string, list func(string, []byte) (int, error), get func(string, string, []byte) (int, error)) (map[string]string, error) {
	values := make(map[string]string)
	n, err := list(file, p.buf)
	if errors.Is(err, unix.ENOTSUP) {
		return values, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list attributes: %w", err)
	}
	for name := range strings.SplitSeq(string(p.buf[:n]), "\x00") {
		if name == "" || hostattr.Is(name) {
			continue
		}
		switch n, err := get(file, name, p.buf); {
		case err == nil:
			values[name] = string(p.buf[:n])
		case !errors.Is(err, unix.ENODATA): // ENODATA: the attribute was removed after it was listed
			return nil, fmt.Errorf("read attribute %s: %w", text.Quote(name), err)
		}
	}
	return values, nil
}
