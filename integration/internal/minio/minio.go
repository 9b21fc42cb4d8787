// Package minio runs an S3 server next to a cluster of real nodes.
package minio

import (
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// The credentials of [Start].
const (
	User     = "backups"
	Password = "s3cr3t/with+signs="
)

// Start runs MinIO on a client host and returns its URL. It has the bucket acme, also at acme.s3.test.
func Start(t *testing.T, program string, rack *nodes.Rack) string {
	t.Helper()
	endpoint, _ := Run(t, program, rack, t.TempDir(), 9000, Password)
	return endpoint
}

// Run is like Start, but keeps its data in dir.
func Run(t *testing.T, program string, rack *nodes.Rack, dir string, port uint16, secretKey string) (endpoint string, stop func()) {
	t.Helper()
	host := rack.Clients[0]
	if err := os.MkdirAll(filepath.Join(dir, "data", "acme"), 0o700); err != nil {
		t.Fatal(err)
	}
	addr := netip.AddrPortFrom(host.Addr, port).String()
	server := host.Command(t.Context(), program, "server", "--quiet", "--address", addr, filepath.Join(dir, "data"))
	server.Env = []string{
		"HOME=" + dir, "PATH=" + os.Getenv("PATH"), "MINIO_ROOT_USER=" + User, "MINIO_ROOT_PASSWORD=" + secretKey,
		"MINIO_DOMAIN=s3.test", "MINIO_BROWSER=off", "MINIO_UPDATE=off", "MINIO_CI_CD=on",
	}
	server.Stderr = t.Output()
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	stop = func() {
		_ = server.Process.Kill() // it may have exited
		_ = server.Wait()
	}
	t.Cleanup(stop)
	nodes.Eventually(t, "MinIO to start", fleet.Converge, func() error {
		_, err := host.Get("http://" + addr + "/minio/health/cluster")
		return err
	})
	return "http://" + addr, stop
}
