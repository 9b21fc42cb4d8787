package localregistry

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// ConfigureHost configures the nodes to pull the images of the named registry from addr. The last
// argument is appended to the configuration.
func ConfigureHost(t *testing.T, dir, of, addr, more string) {
	t.Helper()
	text := fmt.Sprintf("[host.\"http://%s\"]\n  capabilities = [\"pull\", \"resolve\"]\n%s", addr, more)
	WriteHosts(t, dir, of, text)
}

// WriteHosts writes the nodes' hosts.toml for the named registry.
func WriteHosts(t *testing.T, dir, of, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Join(dir, of), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, of, "hosts.toml"), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// Auth returns the login as config.json encodes it.
func Auth() string { return base64.StdEncoding.EncodeToString([]byte(User + ":" + Password)) }

// Login writes a config.json as "docker login" does.
func Login(t *testing.T, dir string, registries ...string) {
	t.Helper()
	var entries []string
	for _, r := range registries {
		entries = append(entries, fmt.Sprintf("%q: {\"auth\": %q}", r, Auth()))
	}
	text := fmt.Sprintf("{\"auths\": {%s}}", strings.Join(entries, ", "))
	if err := os.WriteFile(filepath.Join(dir, "config.json"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
