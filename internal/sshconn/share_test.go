package sshconn

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/muster/muster/integration/needs"
)

func TestSharingRespectsTheConfiguration(t *testing.T) {
	needs.Programs(t, "ssh", "sed")
	ssh, err := exec.LookPath("ssh")
	if err != nil {
		t.Fatal(err)
	}
	config := filepath.Join(t.TempDir(), "config")
	const content = "Host off\nControlMaster no\nHost own\nControlPath /tmp/own\nHost none\nControlPath none\n" +
		"Host jump\nProxyJump b\nHost proxy\nProxyCommand false\n"
	if err := os.WriteFile(config, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	// ssh ignores $HOME, so the wrapper substitutes the configuration.
	fakeSSH(t, fmt.Sprintf(`sed 's|^Include .*|Include %s|' | %s -F %[1]s "$@"`, config, ssh))
	pathOf := func(host string) string { return controlPath(t.Context(), Target{Host: host}, "/run/user/1") }
	for _, host := range []string{"off", "own", "none", "jump", "proxy"} {
		if path := pathOf(host); path != "" {
			t.Errorf("host %s gets the socket %s", host, path)
		}
	}
	path := pathOf("a")
	if path == "" || path != pathOf("a") || path == pathOf("b") {
		t.Errorf("the sockets are %q, %q and %q", path, pathOf("a"), pathOf("b"))
	}
	if other := controlPath(t.Context(), Target{Host: "a", HasFallback: true}, "/run/user/1"); other != path {
		t.Errorf("with another connect timeout, the socket is %q", other)
	}
	if path == controlPath(t.Context(), Target{Host: "a", User: "other"}, "/run/user/1") {
		t.Error("two accounts share a socket")
	}
	if args := (Target{Host: "a", control: path}).Args(); !slices.Contains(args, path) {
		t.Errorf("the arguments are %q", args)
	}
}
