package guest

import (
	"net/http"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
)

// DebianRepository installs and upgrades with apt, from a signed repository on a web server. To save time in the
// guest, only the last version contains the real programs.
func DebianRepository(t *testing.T) {
	t.Helper()
	if runtime.GOARCH != "amd64" {
		t.Skip("needs an amd64 host")
	}
	needs.Runtime(t, "muster", "muster-builder", "muster-container", "tools/manual", "tools/sbom", "tools/nfpm")
	needs.Programs(t, "gpg", "gpg-agent", "gpgv", "apt-ftparchive")
	dir, dist := t.TempDir(), t.TempDir()
	maintain := func(script string) {
		t.Helper()
		cmd := exec.Command("bash", "-c", `dir=$0 dist=$1; source integration/nodes/testdata/signing/lib.sh
			export PACKAGES=deb SIGNING_KEY=ours.secret SIGNING_PASSPHRASE=passphrase
			publish() { "$top/tools/release/sign" $1; "$top/tools/release/repository" site $1; }
			`+script, dir, dist)
		cmd.Dir = checkout.Dir()
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
	}
	maintain(`new_key ours ed25519 passphrase; pack 1.0.0 amd64; publish 1.0.0; cp site/release-key.gpg "$dist"`)

	rack := nodes.Build(t, nodes.Config{Nodes: 1, Spare: 1})
	listener, err := rack.Clients[0].Listen(t.Context(), ":80")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	go func() { _ = http.Serve(listener, http.FileServer(http.Dir(dir+"/site"))) }()
	g := boot(t, rack, platform{"bookworm", "amd64", "bin"}, dist)

	const update = "apt update --error-on=any; "
	g.must(`rm -f /etc/apt/sources.list /etc/apt/sources.list.d/* /etc/apt/apt.conf.d/*proxy*
		install -D -m 0644 release-key.gpg /etc/muster/release-key.gpg
		echo 'deb [signed-by=/etc/muster/release-key.gpg] http://` + g.client.Addr.String() + `/deb stable main' >/etc/apt/sources.list.d/muster.list
		` + update + "apt install --yes muster")
	g.expect("muster --version", "muster version 1.0.0")

	maintain("pack 1.1.0 amd64; publish 1.1.0; alter site/deb/pool/amd64/muster-1.1.0-linux-amd64.deb")
	if out := g.must(update + "! apt upgrade --yes 2>&1"); !strings.Contains(out, "Hash Sum mismatch") {
		t.Errorf("apt did not report the altered package:\n%s", out)
	}
	g.expect("muster --version", "muster version 1.0.0")

	maintain(`(cd "$top"; GZIP_LEVEL=1 SOURCE_DATE_EPOCH=1700000000 tools/release/pack 1.2.0 "$dir/1.2.0" amd64=bin); publish 1.2.0`)
	g.must(update + "apt upgrade --yes")
	g.expect("dpkg-query -W -f '${Version}' muster", "1.2.0")
	g.must("systemctl start muster")
	g.await("muster info >/dev/null", "")
}
