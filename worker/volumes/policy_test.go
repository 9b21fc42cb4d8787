package volumes

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/host/thread"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// TestSecretsAreMountOptions checks that secrets in mount options reach only the kernel.
func TestSecretsAreMountOptions(t *testing.T) {
	s, content := open(t), "4711\n"
	s.Fetch = func(context.Context, *dispatchpb.FetchFileRequest) (*dispatchpb.FetchFileResponse, error) {
		return &dispatchpb.FetchFileResponse{Content: []byte(content)}, nil
	}
	order := func(name string) *clusterpb.Volume {
		return &clusterpb.Volume{Spec: named(name, "tmpfs", "tmpfs", "size=1m").GetVolume(), SecretIds: map[string]string{"uid": "f1"}}
	}
	must(t, s.Order([]*clusterpb.Volume{order("nas"), order("other")}))
	var ours, theirs unix.Stat_t
	must(t, unix.Stat(acquireVolume(t, s, "a", 0, named("nas")), &ours), unix.Stat(acquireVolume(t, s, "a", 1, named("other", "tmpfs", "elsewhere", "")), &theirs))
	release(t, s, "a")
	if ours.Uid != 4711 || theirs.Uid != 0 || strings.Contains(read(t, s.dir, "nas/volume.json"), "4711") {
		t.Errorf("uid %d, with other options %d; on disk %s", ours.Uid, theirs.Uid, read(t, s.dir, "nas/volume.json"))
	}
	for _, content = range []string{"4711,gid=1", "4711x"} {
		if _, err := s.Volume(t.Context(), "b", 0, named("nas")); err == nil || strings.Contains(err.Error(), "4711") {
			t.Errorf("with the secret %q: %v", content, err)
		}
	}
}

func limited(name string) *clusterpb.VolumeMount {
	return &clusterpb.VolumeMount{Volume: &clusterpb.VolumeSpec{Name: name, Options: map[string]string{"size": "2m"}}}
}

// TestCreateFailsWithoutQuotaOrSpace checks that a volume is not created if its size limit cannot be
// enforced or its required space is not available.
func TestCreateFailsWithoutQuotaOrSpace(t *testing.T) {
	s := open(t)
	must(t, os.Mkdir(s.dir, 0o700), unix.Mount("tmpfs", s.dir, "tmpfs", 0, "size=4m"))
	defer func() { must(t, unmount(s.dir)) }()
	must(t, s.Order([]*clusterpb.Volume{{Spec: named("big").GetVolume(), Policy: &clusterpb.VolumePolicy{RequiredBytes: 8 << 20}}}))
	for want, m := range map[string]*clusterpb.VolumeMount{"needs project quotas": limited("small"), "it requires 8MiB": named("big")} {
		if _, err := s.Volume(t.Context(), "a", 0, m); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	if left, err := os.ReadDir(s.dir); err != nil || len(left) != 1 {
		t.Errorf("the store directory contains %v, %v, want only the tasks directory", left, err)
	}
}

// TestProjectQuota needs TMPDIR on XFS or ext4 that is mounted with prjquota.
func TestProjectQuota(t *testing.T) {
	s := open(t)
	if _, err := s.Volume(t.Context(), "a", 0, limited("one")); errors.Is(err, errNoQuota) {
		t.Skip("the file system of TMPDIR enforces no project quotas")
	}
	for n, name := range []string{"one", "two"} {
		dir := acquireVolume(t, s, "a", n, limited(name))
		must(t, thread.Disposable(func() error {
			// Drop all capabilities, because ext4 lets CAP_SYS_RESOURCE exceed a quota. A container does not have that
			// capability.
			if err := unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &new([2]unix.CapUserData)[0]); err != nil {
				return err
			}
			if err := os.WriteFile(filepath.Join(dir, "fits"), make([]byte, 3<<19), 0o600); err != nil {
				return err
			}
			if err := os.WriteFile(filepath.Join(dir, "more"), make([]byte, 1<<20), 0o600); !errors.Is(err, unix.EDQUOT) && !errors.Is(err, unix.ENOSPC) {
				t.Errorf("beyond the limit of volume %s: %v", name, err)
			}
			return nil
		}))
	}
}
