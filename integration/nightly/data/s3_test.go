package data

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/minio"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// TestRestoreFromS3 stores backups in MinIO, loses the only manager, and restores on a host that has only the keys.
func TestRestoreFromS3(t *testing.T) {
	t.Parallel()
	program := needs.Cached(t, "minio/bin/minio")
	rack := nodes.Build(t, nodes.Config{Nodes: 1, Spare: 1})
	endpoint, c := minio.Start(t, program, rack), fleet.Make(rack, t, 1)
	manager, fresh, key, s3Key := c.Nodes[0], c.Spare[0], filepath.Join(c.Dir, "key"), filepath.Join(c.Dir, "s3.env")
	keyVariables := []string{"AWS_ACCESS_KEY_ID=" + minio.User, "AWS_SECRET_ACCESS_KEY=" + minio.Password}
	if err := os.WriteFile(s3Key, []byte(strings.Join(keyVariables, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	manager.MustMuster("swarm", "backup", "keygen", key)
	manager.MustMuster("secret", "create", "s3", s3Key)
	manager.MustMuster("swarm", "backup", "schedule", "set", "-R", key+".pub", "--schedule", "@every 3650d", "--keep", "2",
		"--s3-secret", "s3", "--s3-endpoint", endpoint, "s3://acme/prod")
	manager.MustMuster("swarm", "backup", "schedule", "run") // expires
	manager.MustMuster("swarm", "backup", "schedule", "run")
	manager.MustMuster("network", "create", "--driver", "overlay", "newest")
	stored := manager.MustMuster("swarm", "backup", "schedule", "run")
	listed := manager.MustMuster("swarm", "backup", "ls", "--format", "{{.Name}}")
	names := strings.Fields(listed)
	if len(names) != 3 || !strings.Contains(stored, names[2]) { // the scheduled one, and the newest two
		t.Fatalf("after %q, the backups are %q", stored, names)
	}
	manager.Kill()

	// The fresh host needs no daemon to read the bucket. MinIO is also set as the proxy, so that it receives
	// the requests for acme.s3.test.
	backup := func(env []string, args ...string) nodes.Result {
		cmd := fresh.MusterCommand(t.Context(), append([]string{"swarm", "backup"}, args...)...)
		cmd.Env = slices.Concat(cmd.Environ(), keyVariables, env)
		r, err := fresh.Run(cmd)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	proxy := []string{"HTTP_PROXY=" + endpoint, "NO_PROXY=", "no_proxy="}
	if r := backup(proxy, "ls", "--format", "{{.Name}}", "--s3-endpoint", "http://s3.test", "--s3-virtual-hosted", "s3://acme/prod/"); r.Stdout != listed {
		t.Errorf("virtual-hosted list: %+v, want %q", r, listed)
	}
	if r := backup(nil, "inspect", "-i", key, "--format", "{{.Objects.Networks}}", "--s3-endpoint", endpoint, "s3://acme/prod/"+names[0]); r.Stdout != "1\n" {
		t.Errorf("the older backup: %+v", r)
	}
	if r := backup(nil, "inspect", "-i", key, "--s3-endpoint", endpoint, "s3://acme/prod/missing.age"); !strings.Contains(r.Stderr, "NoSuchKey") {
		t.Errorf("a missing object: %+v", r)
	}
	if r := backup([]string{"AWS_SECRET_ACCESS_KEY=wrong"}, "ls", "--s3-endpoint", endpoint, "s3://acme/prod"); !strings.Contains(r.Stderr, "SignatureDoesNotMatch") {
		t.Errorf("a wrong key: %+v", r)
	}

	fresh.Start()
	fresh.MustMuster("swarm", "restore", "--yes", "--advertise-addr", fresh.Addr.String(), "-i", key,
		"--s3-key-file", s3Key, "--s3-endpoint", endpoint, "s3://acme/prod")
	fresh.MustMuster("network", "inspect", "newest")
}
