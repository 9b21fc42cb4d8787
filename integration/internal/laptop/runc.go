package laptop

import (
	"bytes"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/ProtonMail/go-crypto/openpgp"
	"github.com/ProtonMail/go-crypto/openpgp/armor"
	"github.com/ProtonMail/go-crypto/openpgp/packet"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
)

// repositoryScript makes the package in /var/seed/repository available to apt. The server's package database is empty,
// so the script records the libraries that it has.
const repositoryScript = `mkdir -p /etc/apt/apt.conf.d /etc/apt/preferences.d /var/lib/apt/lists/partial /var/cache/apt/archives/partial /var/log/apt
mkdir -p /var/lib/dpkg/info /var/lib/dpkg/updates
cd /var/seed/repository
{ dpkg-deb --field runc.deb; echo "Filename: ./runc.deb"; echo "Size: $(wc -c <runc.deb)"; echo "SHA256: $(sha256sum runc.deb | cut -c-64)"; } >Packages
echo 'deb [trusted=yes] file:/var/seed/repository ./' >/etc/apt/sources.list
for package in libc6 libseccomp2; do
  printf 'Package: %s\nStatus: install ok installed\nVersion: 99\nArchitecture: %s\n\n' $package "$(dpkg --print-architecture)"
done >/var/lib/dpkg/status`

// serveWeb returns the URL of a server for the laptop's directory "web". It also accepts alerts.
func (l *Laptop) serveWeb() string {
	l.t.Helper()
	listener, err := l.Clients[0].Listen(l.t.Context(), l.Clients[0].Addr.String()+":8080")
	if err != nil {
		l.t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.Handle("GET /", http.FileServer(http.Dir(filepath.Join(l.Laptop, "web"))))
	mux.HandleFunc("POST /", func(http.ResponseWriter, *http.Request) {})
	server := &http.Server{Handler: mux}
	go func() { _ = server.Serve(listener) }()
	l.t.Cleanup(func() { _ = server.Close() })
	return "http://" + listener.Addr().String()
}

// OfferDistributionRunc gives each server an apt repository with the distribution's runc.
func (l *Laptop) OfferDistributionRunc() {
	l.t.Helper()
	deb := needs.Cached(l.t, "runc.deb")
	for _, n := range l.Nodes {
		story.MustRunAtRepoRoot(l.t, `install -D -m 0644 "$1" "$2/var/seed/repository/runc.deb"`, deb, n.Dir)
		l.On(n, repositoryScript)
	}
}

// PublishRunc serves bin/runc as runc's release. It signs that file with a new key, which replaces the maintainers' keys
// in the user's module cache.
func (l *Laptop) PublishRunc() {
	l.t.Helper()
	const module = "github.com/opencontainers/runc"
	version := strings.TrimSpace(story.MustRunAtRepoRoot(l.t, "go list -C cmd/runtime -m -f '{{.Version}}' "+module))
	binary := story.Try(os.ReadFile(filepath.Join(needs.Runtime(l.t), "runc"))).Must(l.t)
	key := story.Try(openpgp.NewEntity("maintainer", "", "", &packet.Config{Algorithm: packet.PubKeyAlgoEdDSA})).Must(l.t)
	var keyring, signature bytes.Buffer
	armored := story.Try(armor.Encode(&keyring, openpgp.PublicKeyType, nil)).Must(l.t)
	if err := errors.Join(key.Serialize(armored), armored.Close(), openpgp.ArmoredDetachSign(&signature, key, bytes.NewReader(binary), nil)); err != nil {
		l.t.Fatal(err)
	}
	name := "web/runc/" + version + "/runc." + runtime.GOARCH
	l.write(name, binary)
	l.write(name+".asc", signature.Bytes())
	l.write("caches/mod/upper/"+module+"@"+version+"/runc.keyring", keyring.Bytes())
}
