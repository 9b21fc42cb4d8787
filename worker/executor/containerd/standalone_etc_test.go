package containerd

import (
	"os"
	"path/filepath"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestDirectResolvConf(t *testing.T) {
	const (
		resolved = "nameserver 10.0.0.2\nsearch ignored\n"
		mixed    = "nameserver 127.0.0.1\nnameserver fd00::1\nnameserver fe80::1%eth0\nnameserver 169.254.0.2\noptions ndots:2\n"
	)
	for name, c := range map[string]struct {
		host, want string
		ipv6       bool
		own        *clusterpb.DNSConfig
	}{
		"reachable servers": {host: mixed, want: "nameserver 169.254.0.2\noptions ndots:2\n"},
		"IPv6":              {host: mixed, ipv6: true, want: "nameserver fd00::1\nnameserver 169.254.0.2\noptions ndots:2\n"},
		"only loopback":     {host: "nameserver ::1\nsearch lan\n", want: "nameserver 127.0.0.11\nsearch lan\n"},
		"systemd-resolved":  {host: "nameserver 127.0.0.53\n", want: "nameserver 127.0.0.11\nnameserver 10.0.0.2\n"},
		"own settings": {
			host: "nameserver 10.0.0.1\nsearch lan\n", own: &clusterpb.DNSConfig{Servers: []string{"127.0.0.1"}, Search: []string{"."}}, want: "nameserver 127.0.0.1\n",
		},
	} {
		container := Container{IPv6: c.ipv6, Task: &clusterpb.Task{Spec: &clusterpb.TaskSpec{Dns: c.own}}}
		if got := directResolvConf(container, "127.0.0.11", c.host, resolved); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestUpdateEtcFileKeepsEdits(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "hosts")
	for i, step := range []struct {
		edit       *string
		next, want string
	}{
		{nil, "a\nb\n", "a\nb\n"},
		{new("b\nown"), "a\nb\nc\n", "b\nown\nc\n"},
		{nil, "a\nc\n", "own\nc\n"},
		{new(""), "a\nc\n", "a\nc\n"}, // as after a power failure
	} {
		if step.edit != nil {
			if err := os.WriteFile(path, []byte(*step.edit), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if err := updateEtcFile(dir, hostsFile, step.next, mergeLines); err != nil || readFile(path) != step.want {
			t.Errorf("step %d: got %q, %v; want %q", i, readFile(path), err, step.want)
		}
	}
}
