package daemon

import (
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/containerd/errdefs"

	dockerapi "github.com/muster/muster/gateway/docker"
)

func TestDockerAddrNeedsMutualTLS(t *testing.T) {
	files := dockerapi.TLS{CertFile: "/none", KeyFile: "/none", ClientCA: "/none"}
	for _, c := range []DockerConfig{
		{Addr: "127.0.0.1:2375"},
		{Addr: ":2376", TLS: dockerapi.TLS{CertFile: "/c", KeyFile: "/k"}},
		{TLS: files},
		{Addr: "tcp://:2376", TLS: files},
		{Addr: ":2376", TLS: files},
	} {
		if _, err := c.address(); !errdefs.IsInvalidArgument(err) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func newParkingSocket(dir string) *socket {
	return &socket{path: filepath.Join(dir, "s"), parked: filepath.Join(dir, "parked"), access: ownerOnly(), log: slog.New(slog.DiscardHandler)}
}

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestLinkSocket(t *testing.T) {
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	ours := newParkingSocket(dir)
	mustSucceed(t, ours.open())
	defer ours.Close()
	live, err := net.Listen("unix", at("live"))
	mustSucceed(t, err)
	defer live.Close()
	mustSucceed(t, syscall.Mknod(at("dead"), syscall.S_IFSOCK|0o600, 0))
	mustSucceed(t, os.WriteFile(at("file"), nil, 0o600))
	mustSucceed(t, os.Symlink(at("gone"), at("dangling")))
	mustSucceed(t, os.Symlink(at("live"), at("to-live")))
	mustSucceed(t, os.Symlink(ours.path, at("to-ours")))
	for name, taken := range map[string]bool{
		"new": true, "dead": true, "dangling": true, "to-ours": true, "s": true, "live": false, "to-live": false, "file": false,
	} {
		if err := linkSocket(t.Context(), ours.path, at(name)); (err == nil) != taken || isSameFile(at(name), ours.fileInfo) != taken {
			t.Errorf("%s: %v; want the path linked to our socket: %t", name, err, taken)
		}
	}
}

// The test uses a hard link to simulate a container's bind mount of the socket.
func TestResumeSocket(t *testing.T) {
	dir := t.TempDir()
	first, next, mounted := newParkingSocket(dir), newParkingSocket(dir), filepath.Join(dir, "mounted")
	mustSucceed(t, first.open())
	mustSucceed(t, os.Link(first.path, mounted))
	inherited, err := first.file()
	mustSucceed(t, err)
	defer inherited.Close()
	mustSucceed(t, first.Close())
	if !hasNoListener(t.Context(), first.path) || hasNoListener(t.Context(), mounted) {
		t.Error("without a daemon, host clients must fail and container clients must wait")
	}
	if next.resume(t.Context(), os.Stdin) == nil {
		t.Fatal("resume accepted a file that is not the socket")
	}
	mustSucceed(t, next.resume(t.Context(), inherited))
	if !isSameFile(mounted, next.fileInfo) {
		t.Error("the container and the daemon have different sockets")
	}
	mustSucceed(t, os.Remove(next.path))
	mustSucceed(t, next.Close())
	if newParkingSocket(dir).resume(t.Context(), inherited) == nil {
		t.Error("resume accepted a socket whose path is gone")
	}
}
