package daemon

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"os/exec"
	"os/user"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/errdefs"
)

// groupLookupTimeout limits the wait for a directory service such as LDAP.
const groupLookupTimeout = 30 * time.Second

// socketAccess is the group and the mode of a client socket.
type socketAccess struct {
	gid  int
	mode fs.FileMode
}

// ownerOnly admits only the daemon's user.
func ownerOnly() socketAccess { return socketAccess{os.Getegid(), 0o600} }

// socketAccess resolves --group. A numeric ID needs no entry in the group database.
func (c *Config) socketAccess(ctx context.Context) (socketAccess, error) {
	if c.Group == "" {
		return ownerOnly(), nil
	}
	gid, err := strconv.ParseUint(lookupGroup(ctx, c.Group), 10, 32)
	if err != nil || gid == math.MaxUint32 { // chown reserves the largest ID
		return socketAccess{}, fmt.Errorf(`--group %q: no such group: create it with "groupadd --system", or use a numeric ID: %w`, c.Group, errdefs.ErrInvalidArgument)
	}
	return socketAccess{int(gid), 0o660}, nil
}

// lookupGroup returns the ID of the named group, or the name itself if there is no such group. A static binary reads
// only /etc/group, so getent queries the host's other name services.
func lookupGroup(ctx context.Context, name string) string {
	if group, err := user.LookupGroup(name); err == nil {
		return group.Gid
	}
	if _, err := strconv.Atoi(name); err == nil {
		return name
	}
	ctx, cancel := context.WithTimeout(ctx, groupLookupTimeout)
	defer cancel()
	entry, err := exec.CommandContext(ctx, "getent", "group", "--", name).Output()
	if fields := strings.Split(string(entry), ":"); err == nil && len(fields) >= 4 { // NAME:PASSWORD:ID:MEMBERS
		return fields[2]
	}
	return name
}

// apply sets the group and the mode of a socket file. It also revokes the access that an earlier daemon granted.
func (a socketAccess) apply(path string) error {
	if err := errors.Join(os.Chown(path, -1, a.gid), os.Chmod(path, a.mode)); err != nil {
		return fmt.Errorf("set socket permissions: %w", err)
	}
	return nil
}

// openDir lets the group reach the sockets in the run directory. A directory that already existed, or that was created
// under a strict umask, may be missing the search permission of runDirMode.
func (a socketAccess) openDir(dir *os.File) error {
	const search = runDirMode & 0o011
	info, err := dir.Stat()
	if err != nil || a == ownerOnly() || info.Mode()&search == search {
		return err
	}
	return dir.Chmod(info.Mode() | search)
}
