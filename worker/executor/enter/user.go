package enter

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/containerd/errdefs"
	"github.com/moby/sys/user"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/archive"
)

// maxAccounts limits the size of /etc/passwd and /etc/group, in bytes.
const maxAccounts = 4 << 20

// maxMessage limits an error that quotes a name, in bytes.
const maxMessage = 512

// accounts reads the current content of a passwd or group file. A missing file is treated as empty.
func accounts(root archive.Root, path string) (io.Reader, error) {
	content, err := root.ReadFile(path, maxAccounts)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read %s of the container: %w", path, err)
	}
	return bytes.NewReader(content), nil
}

// User looks up a user in the container; see [LookupUser].
func (c *Container) User(name string) (specs.User, error) {
	root, err := c.Root()
	if err != nil {
		return specs.User{}, err
	}
	defer root.Close()
	return LookupUser(root, name)
}

// LookupUser looks up NAME|UID[:GROUP|GID] in a container's files. It returns InvalidArgument for an unknown name, with
// Docker's message.
func LookupUser(root archive.Root, name string) (specs.User, error) {
	users, errUsers := accounts(root, "/etc/passwd")
	groups, errGroups := accounts(root, "/etc/group")
	if err := cmp.Or(errUsers, errGroups); err != nil {
		return specs.User{}, err
	}
	found, err := user.GetExecUser(name, nil, users, groups)
	if err != nil {
		return specs.User{}, errdefs.ErrInvalidArgument.WithMessage(text.Clean(err.Error(), maxMessage))
	}
	u := specs.User{UID: uint32(found.Uid), GID: uint32(found.Gid), AdditionalGids: []uint32{uint32(found.Gid)}}
	for _, gid := range found.Sgids {
		if gid != found.Gid {
			u.AdditionalGids = append(u.AdditionalGids, uint32(gid))
		}
	}
	return u, nil
}

// userNames returns the names of the container's users by ID. It omits users that it cannot read.
func (c *Container) userNames() map[int]string {
	names := make(map[int]string)
	root, err := c.Root()
	if err != nil {
		return names
	}
	defer root.Close()
	if passwd, err := accounts(root, "/etc/passwd"); err == nil {
		_, _ = user.ParsePasswdFilter(passwd, func(u user.User) bool {
			names[u.Uid] = cmp.Or(names[u.Uid], u.Name)
			return false
		})
	}
	return names
}
