package main

import (
	"bytes"
	"debug/elf"
	"encoding/binary"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/ProtonMail/go-crypto/openpgp"
	"github.com/ProtonMail/go-crypto/openpgp/packet"

	"github.com/muster/muster/internal/programs"
)

func fakeRunc(machine elf.Machine, version string) []byte {
	header, _ := binary.Append(nil, binary.LittleEndian, elf.Header64{
		Ident: [16]byte{0x7f, 'E', 'L', 'F', byte(elf.ELFCLASS64), byte(elf.ELFDATA2LSB), 1}, Machine: uint16(machine), Version: 1,
	})
	return append(header, version+"\n"...)
}

func TestRuncIsVerified(t *testing.T) {
	// The maintainer's key has expired since the release.
	then := &packet.Config{Algorithm: packet.PubKeyAlgoEdDSA, KeyLifetimeSecs: 3600, Time: func() time.Time { return time.Unix(1e9, 0) }}
	maintainer, _ := openpgp.NewEntity("maintainer", "", "", then)
	other, _ := openpgp.NewEntity("other", "", "", then)
	good := fakeRunc(elf.EM_AARCH64, "1.5.4")
	older, amd64 := fakeRunc(elf.EM_AARCH64, "1.1.0"), fakeRunc(elf.EM_X86_64, "1.5.4")
	for name, c := range map[string]struct {
		signer         *openpgp.Entity
		signed, served []byte
		want           string
	}{
		"released":             {maintainer, good, good, ""},
		"another signer":       {other, good, good, "no valid signature"},
		"changed":              {maintainer, older, good, "no valid signature"},
		"older release":        {maintainer, older, older, "is not runc v1.5.4 for arm64"},
		"another architecture": {maintainer, amd64, amd64, "is not runc v1.5.4 for arm64"},
	} {
		var signature bytes.Buffer
		if err := openpgp.ArmoredDetachSign(&signature, c.signer, bytes.NewReader(c.signed), then); err != nil {
			t.Fatal(err)
		}
		server := httptest.NewServer(http.FileServerFS(fstest.MapFS{"v1.5.4/runc.arm64": {Data: c.served}, "v1.5.4/runc.arm64.asc": {Data: signature.Bytes()}}))
		got, err := runcRelease{"v1.5.4", openpgp.EntityList{maintainer}}.download(t.Context(), server.URL, "arm64")
		server.Close()
		switch {
		case c.want == "" && (err != nil || !bytes.Equal(got, good)):
			t.Errorf("%s: %v", name, err)
		case c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)):
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

// TestFailedDownloadOfRunc also reads the keyring of the real module.
func TestFailedDownloadOfRunc(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	b := &builder{options: options{prefix: t.TempDir(), runcURL: server.URL, arches: programs.Arches()}, root: "../..", staging: t.TempDir(), out: io.Discard}
	release, err := b.loadRuncRelease(t.Context())
	if err != nil || len(release.keys) < 2 {
		t.Fatalf("got %d keys, %v", len(release.keys), err)
	}
	path := func(dir, arch string) string { return filepath.Join(dir, programs.ServerDir(arch), programs.Runc) }
	write(t, path(b.prefix, "amd64"), string(fakeRunc(elf.EM_X86_64, release.version)))
	write(t, path(b.prefix, "arm64"), string(fakeRunc(elf.EM_AARCH64, "1.1.0")))
	var out strings.Builder
	b.out = &out
	if err := b.stageRunc(t.Context()); err != nil || !strings.Contains(out.String(), "status 404\nNew arm64 servers will use their distribution's runc") {
		t.Errorf("got %v after %q", err, &out)
	}
	if _, err := os.Stat(path(b.staging, "amd64")); err != nil {
		t.Errorf("the previous build's runc is not kept: %v", err)
	}
	if _, err := os.Stat(path(b.staging, "arm64")); err == nil {
		t.Error("an outdated runc is kept")
	}
}
