package provision

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ProtonMail/go-crypto/openpgp"
	"github.com/ProtonMail/go-crypto/openpgp/armor"
	"github.com/ProtonMail/go-crypto/openpgp/packet"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/provision/release"
	"github.com/muster/muster/internal/textfile/textfiletest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// maintainer has a key, and a release that the key has signed.
type maintainer struct {
	entity           *openpgp.Entity
	public           []byte
	keyPath, release string
}

func newMaintainer(t *testing.T) maintainer {
	t.Helper()
	entity, err := openpgp.NewEntity("releases", "", "releases@example.com", &packet.Config{Algorithm: packet.PubKeyAlgoEdDSA})
	must(t, err)
	sums := fmt.Appendf(nil, "%064d  muster-1.2.0-linux-arm64.deb\n", 0)
	var public, signature bytes.Buffer
	must(t, entity.Serialize(&public))
	must(t, openpgp.ArmoredDetachSign(&signature, entity, bytes.NewReader(sums), nil))
	m := maintainer{entity: entity, public: public.Bytes(), keyPath: t.TempDir() + "/key", release: t.TempDir()}
	must(t, os.WriteFile(m.keyPath, m.public, 0o600))
	must(t, os.WriteFile(m.release+"/SHA256SUMS", sums, 0o600))
	must(t, os.WriteFile(m.release+"/SHA256SUMS.asc", signature.Bytes(), 0o600))
	return m
}

func (m maintainer) copyRelease(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS(m.release)))
	return dir
}

func (m maintainer) armored(t *testing.T) string {
	t.Helper()
	var text strings.Builder
	w, err := armor.Encode(&text, openpgp.PublicKeyType, nil)
	must(t, err)
	_, err = w.Write(m.public)
	must(t, err)
	must(t, w.Close())
	return text.String() + "\n"
}

func envWith(variables map[string]string) *command.Env {
	return &command.Env{Err: io.Discard, LookupEnv: func(name string) (string, bool) {
		value, ok := variables[name]
		return value, ok
	}}
}

// Each step sees the key that the previous steps have stored.
func TestClientKeepsTheReleaseKey(t *testing.T) {
	ours, other := newMaintainer(t), newMaintainer(t)
	stripped, altered := ours.copyRelease(t), ours.copyRelease(t)
	must(t, os.Remove(stripped+"/SHA256SUMS.asc"))
	must(t, os.WriteFile(altered+"/SHA256SUMS", fmt.Appendf(nil, "%064d  muster-1.2.0-linux-arm64.deb\n", 1), 0o600))
	home := t.TempDir()
	for i, step := range []struct {
		Options
		variable, want string
	}{
		{Options{From: stripped}, "", "<nil>"},
		{Options{From: ours.release, key: other.keyPath}, "", "is not signed by the release key"},
		{Options{From: ours.release}, other.keyPath, "is not signed by the release key"},
		{Options{From: ours.release, key: home + "/missing"}, "", "release key: open"},
		{Options{From: ours.release, key: ours.keyPath, dryRun: true}, "", "<nil>"},
		{Options{From: stripped}, "", "<nil>"},
		{Options{From: ours.release, key: ours.keyPath}, other.keyPath, "<nil>"},
		{Options{From: stripped}, "", "has no signature"},
		{Options{From: altered}, "", "has an invalid signature"},
		{Options{From: stripped, key: noKey}, "", "<nil>"},
		{Options{From: other.release}, "", "is not signed by the release key"},
		{Options{From: ours.release}, "", "<nil>"},
		{Options{From: other.release, key: other.keyPath}, "", "<nil>"},
		{Options{From: ours.release}, "", "is not signed by the release key"},
	} {
		_, err := newProvisioner(t.Context(), envWith(map[string]string{"HOME": home, keyVariable: step.variable}), step.Options)
		if !strings.Contains(fmt.Sprint(err), step.want) {
			t.Fatalf("step %d: got %v, want %q", i, err, step.want)
		}
	}
}

func TestHostKeyAppliesToEveryClient(t *testing.T) {
	ours, other := newMaintainer(t), newMaintainer(t)
	path, s := filepath.Join(t.TempDir(), "muster", keyFile), localShell(t)
	_, err := s.run(t.Context(), storeKeyScript, path, base64.StdEncoding.EncodeToString(ours.public))
	must(t, err)
	output, err := s.run(t.Context(), "ufw() { :; }; rpm() { :; }; systemctl() { :; }\n"+withIptables(probeScript), "/missing.sock", "/missing", path)
	must(t, err)
	h := &host{facts: parseFacts(output)}
	h.facts.version = "1.2.0"
	for opts, want := range map[Options]string{
		{From: ours.release}:                      "<nil>",
		{From: other.release}:                     "the host's " + hostKeyPath,
		{From: other.release, key: other.keyPath}: "<nil>",
		{From: other.release, key: noKey}:         "<nil>",
	} {
		p, err := newProvisioner(t.Context(), envWith(nil), opts)
		must(t, err)
		if err := p.planInstall(t.Context(), h, "1.2.0"); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%+v: got %v, want %q", opts, err, want)
		}
	}
}

func TestReleaseKeyForms(t *testing.T) {
	first, second := newMaintainer(t), newMaintainer(t)
	for form, text := range textfiletest.Forms(first.armored(t) + second.armored(t)) {
		keyring, err := release.ParseKeyring([]byte(text))
		if err != nil || string(keyring.Binary) != string(first.public)+string(second.public) {
			t.Errorf("%s: the keys were not decoded: %v", form, err)
		}
	}
	var secret bytes.Buffer
	must(t, first.entity.SerializePrivate(&secret, nil))
	for form, data := range map[string][]byte{
		"secret": secret.Bytes(), "empty": nil, "text": []byte("<html>"), "huge": bytes.Repeat(first.public, 200),
	} {
		if _, err := release.ParseKeyring(data); !strings.Contains(fmt.Sprint(err), "must be an OpenPGP public key") {
			t.Errorf("%s: got %v", form, err)
		}
	}
}
