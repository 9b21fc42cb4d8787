package hostattr_test

import (
	"archive/tar"
	"bytes"
	"encoding/binary"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/internal/volume/archive"
	"github.com/muster/muster/internal/volume/restic"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

const accessACL, defaultACL, xfsACL = "system.posix_acl_access", "system.posix_acl_default", "trusted.SGI_ACL_FILE"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// disks mounts an ext4 and an XFS file system.
func disks(t *testing.T) (ext4, xfs string) {
	t.Helper()
	t.Parallel()
	needs.Root(t, "mounts")
	needs.Programs(t, "mkfs.ext4", "mkfs.xfs")
	mount := func(kind string) string {
		dir := t.TempDir()
		const script = `cd "$1"; truncate -s 320M image; "mkfs.$0" -q image; mkdir disk; mount -o loop image disk`
		if out, err := exec.Command("sh", "-ec", script, kind, dir).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		t.Cleanup(func() { must(t, unix.Unmount(dir+"/disk", unix.MNT_DETACH)) })
		return dir + "/disk"
	}
	return mount("ext4"), mount("xfs")
}

// acl returns an ACL, in the kernel's encoding, that gives access to the owner and one user, but not to the group.
func acl(uid uint32) []byte {
	const owner, user, group, mask, other, noID = 1, 2, 4, 16, 32, 1<<32 - 1
	encoded := binary.LittleEndian.AppendUint32(nil, 2)
	for _, e := range [][3]uint32{{owner, 6, noID}, {user, 6, uid}, {group, 0, noID}, {mask, 6, noID}, {other, 0, noID}} {
		encoded = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(encoded, e[0]|e[1]<<16), e[2])
	}
	return encoded
}

func attribute(path, name string) []byte {
	value := make([]byte, 256)
	n, _ := unix.Getxattr(path, name, value)
	return value[:max(n, 0)]
}

// newVolume creates a directory with a default ACL, and a file "rows" with an ACL.
func newVolume(t *testing.T, disk string, uid uint32) string {
	t.Helper()
	dir := filepath.Join(disk, "_data")
	must(t, os.Mkdir(dir, 0o700))
	must(t, os.WriteFile(dir+"/rows", nil, 0o600))
	must(t, os.Chown(dir+"/rows", 70, 71))
	must(t, unix.Setxattr(dir+"/rows", accessACL, acl(uid), 0))
	must(t, unix.Setxattr(dir, defaultACL, acl(uid), 0))
	return dir
}

func expectVolume(t *testing.T, dir string, uid uint32) {
	t.Helper()
	var stat unix.Stat_t
	must(t, unix.Stat(dir+"/rows", &stat))
	own, inherited := attribute(dir+"/rows", accessACL), attribute(dir, defaultACL)
	if !bytes.Equal(own, acl(uid)) || !bytes.Equal(inherited, acl(uid)) || stat.Uid != 70 || stat.Gid != 71 {
		t.Errorf("%s has the owner %d:%d and the ACLs %x and %x, want 70:71 and %x", dir, stat.Uid, stat.Gid, own, inherited, acl(uid))
	}
}

func newDir(t *testing.T, disk string) string {
	t.Helper()
	dir, err := os.MkdirTemp(disk, "") //nolint:usetesting // the directory must be on this file system
	must(t, err)
	return dir
}

func TestTransfersKeepACLs(t *testing.T) {
	ext4, xfs := disks(t)
	for name, transfer := range map[string]func(from, to string) error{
		"archive": func(from, to string) error {
			var data bytes.Buffer
			must(t, archive.Write(&data, from, time.Time{}))
			return archive.Extract(t.Context(), &data, to, "")
		},
		"standby": func(from, to string) error {
			var headers []*tar.Header
			must(t, archive.Describe(from, func(f *archive.File) error {
				headers = append(headers, f.Header)
				return nil
			}))
			return archive.Assemble(t.Context(), to, "", func() (h *tar.Header, _ string, _ error) {
				if len(headers) == 0 {
					return nil, "", io.EOF
				}
				h, headers = headers[0], headers[1:]
				return h, "", nil
			})
		},
	} {
		there, back := newDir(t, ext4), newDir(t, xfs)
		must(t, transfer(newVolume(t, newDir(t, xfs), 1000), there))
		if expectVolume(t, there, 1000); len(attribute(there+"/rows", xfsACL)) > 0 {
			t.Errorf("%s: ext4 has the attribute of XFS", name)
		}
		must(t, unix.Setxattr(there+"/rows", accessACL, acl(2000), 0))
		must(t, unix.Setxattr(there, defaultACL, acl(2000), 0))
		must(t, transfer(there, back))
		expectVolume(t, back, 2000)
	}
}

func TestStaleACLInAnArchiveIsIgnored(t *testing.T) {
	_, xfs := disks(t)
	var data bytes.Buffer
	w := tar.NewWriter(&data)
	must(t, w.WriteHeader(&tar.Header{Name: "revoked", Mode: 0o600, PAXRecords: map[string]string{
		"SCHILY.xattr." + xfsACL: string(attribute(newVolume(t, xfs, 1000)+"/rows", xfsACL)),
	}}))
	must(t, w.Close())
	dir := newDir(t, xfs)
	must(t, archive.Extract(t.Context(), &data, dir, ""))
	if got := attribute(dir+"/revoked", accessACL); len(got) > 0 {
		t.Errorf("the file has the ACL %x", got)
	}
}

func TestRestoreKeepsACLsAndTheHostsLabel(t *testing.T) {
	ext4, xfs := disks(t)
	program, progress := filepath.Join(needs.Runtime(t, "restic"), "restic"), func(int64, int64) error { return nil }
	engine := restic.New(t.TempDir(), func() (string, error) { return program, nil })
	repo := &nodepb.Repository{Spec: &clusterpb.BackupSpec{Destination: t.TempDir()}, Path: "db", Password: "p"}
	must(t, os.Mkdir(filepath.Join(repo.GetSpec().GetDestination(), "db"), 0o700))
	source := newVolume(t, ext4, 2000)
	// An earlier release has moved the volume from XFS, and the ACL was changed since.
	must(t, unix.Setxattr(source+"/rows", xfsACL, attribute(newVolume(t, newDir(t, xfs), 1000)+"/rows", xfsACL), 0))
	b, err := engine.Backup(t.Context(), repo, source, &nodepb.RepositoryBackup{At: timestamppb.Now(), Hostname: "w1"}, progress)
	must(t, err)

	target := filepath.Join(xfs, "_data")
	must(t, os.Mkdir(target, 0o700))
	if len(attribute(target, "security.selinux")) == 0 { // as SELinux would
		must(t, unix.Setxattr(target, "security.selinux", []byte("system_u:object_r:var_lib_t:s0"), 0))
	}
	must(t, engine.Restore(t.Context(), repo, b.GetId(), xfs, progress))
	if expectVolume(t, target, 2000); len(attribute(target, "security.selinux")) == 0 {
		t.Error("the restore has removed the SELinux label")
	}
}
