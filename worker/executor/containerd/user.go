package containerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/pkg/oci"
	continuity "github.com/containerd/continuity/fs"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/images"
	"github.com/muster/muster/worker/runconfig"
)

// userKey is the cache key for a user lookup. It identifies the image's passwd and group files, and the
// user and group names.
type userKey struct {
	chainID, user, groups string
	// repairs is part of the key because a repair changes the files under the same chain ID.
	repairs int
}

// taskUser returns the user and the groups of a task's process.
func (x *Executor) taskUser(ctx context.Context, t *clusterpb.Task, img *images.Image) (specs.User, error) {
	c := pod.Main(t.GetSpec())
	groups := c.GetGroups()
	if group := t.GetSpec().FsGroup; group != nil {
		groups = append(slices.Clip(groups), strconv.FormatUint(uint64(*group), 10))
	}
	user, err := x.user(ctx, img.ChainID, t.GetId(), runconfig.User(c, img.Config.User), groups)
	if err == nil && user.UID == 0 && c.GetNonRoot() {
		err = fmt.Errorf("the container must not run as root, but its user is root: set another user: %w", errdefs.ErrInvalidArgument)
	}
	return user, err
}

// user resolves NAME|UID[:GROUP|GID] and additional groups to IDs in a snapshot's root file system.
// The lookup reads two files through the snapshotter, so the result is cached per image. An empty chainID
// bypasses the cache.
func (x *Executor) user(ctx context.Context, chainID, snapshot, name string, groups []string) (specs.User, error) {
	if err := checkUser(name); err != nil {
		return specs.User{}, err
	}
	key := userKey{chainID: chainID, user: name, groups: strings.Join(groups, ",")}
	if store, ok := x.cfg.Images.(*images.Store); ok {
		key.repairs = images.Repairs(store)
	}
	x.mu.Lock()
	u, ok := x.users[key]
	x.mu.Unlock()
	if ok {
		return u, nil
	}
	layers, err := x.snapshots().Mounts(ctx, snapshot)
	if err != nil {
		return specs.User{}, fmt.Errorf("find root file system: %w", err)
	}
	if err := mount.WithReadonlyTempMount(ctx, layers, checkAccounts); err != nil {
		return specs.User{}, err
	}
	c := &containers.Container{Snapshotter: x.cfg.Snapshotter, SnapshotKey: snapshot}
	s := &oci.Spec{Root: &specs.Root{}, Linux: &specs.Linux{}, Process: &specs.Process{}}
	if err := oci.ApplyOpts(ctx, x.cfg.Client, c, s, userOpts(name, groups)...); err != nil {
		return specs.User{}, fmt.Errorf("find user %q in the image: %w: %w", name, err, errdefs.ErrInvalidArgument)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if chainID != "" {
		x.users[key] = s.Process.User
	}
	return s.Process.User, nil
}

// maxAccounts limits the size of /etc/passwd and /etc/group.
const maxAccounts = 16 << 20

// checkAccounts rejects a root file system whose users cannot be looked up quickly. Opening or
// reading a FIFO or a device could block forever while holding a start slot.
func checkAccounts(root string) error {
	for _, name := range []string{"/etc/passwd", "/etc/group"} {
		path, err := continuity.RootPath(root, name)
		if err != nil {
			return fmt.Errorf("find %s in the image: %w", name, err)
		}
		switch info, err := os.Stat(path); {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return fmt.Errorf("stat %s in the image: %w", name, err)
		case !info.Mode().IsRegular():
			return fmt.Errorf("%s in the image is not a regular file (%s): users cannot be looked up in it: %w", name, info.Mode().Type(), errdefs.ErrInvalidArgument)
		case info.Size() > maxAccounts:
			return fmt.Errorf("%s in the image has %d bytes: the limit for user lookups is %d: %w", name, info.Size(), maxAccounts, errdefs.ErrInvalidArgument)
		}
	}
	return nil
}

func userOpts(name string, groups []string) []oci.SpecOpts {
	var opts []oci.SpecOpts
	account, group, _ := strings.Cut(name, ":")
	if account == "" {
		account = "root"
	} else {
		opts = append(opts, oci.WithUser(name))
	}
	// Docker adds the account's supplementary groups unless a group is specified.
	if group == "" {
		opts = append(opts, withAccountGroups(account))
	}
	if len(groups) > 0 {
		opts = append(opts, oci.WithAppendAdditionalGroups(groups...))
	}
	return opts
}

// withAccountGroups adds the groups of an account. A numeric account that is missing from the image's
// passwd file has no groups.
func withAccountGroups(account string) oci.SpecOpts {
	return func(ctx context.Context, client oci.Client, c *containers.Container, s *oci.Spec) error {
		if _, err := strconv.Atoi(account); err == nil {
			account = strconv.FormatUint(uint64(s.Process.User.UID), 10)
		}
		return oci.WithAdditionalGIDs(account)(ctx, client, c, s)
	}
}

// maxUser limits the length of a user name.
const maxUser = 253

// checkUser rejects names that are invalid regardless of the image's files.
func checkUser(name string) error {
	if len(name) > maxUser {
		return fmt.Errorf("user %s has %d bytes, at most %d are allowed: %w", text.Quote(name), len(name), maxUser, errdefs.ErrInvalidArgument)
	}
	return nil
}
