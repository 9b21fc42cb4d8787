package provision

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ProtonMail/go-crypto/openpgp"
	"github.com/ProtonMail/go-crypto/openpgp/armor"
	"github.com/ProtonMail/go-crypto/openpgp/clearsign"
	"github.com/ProtonMail/go-crypto/openpgp/packet"
)

// testKeys has keys by name. "old+" is "old" with a later expiry date, and "old!" is "old" after its revocation.
type testKeys map[string]maintainer

func newTestKeys(t *testing.T) testKeys {
	t.Helper()
	keys := make(testKeys)
	add := func(name string, entity *openpgp.Entity) {
		var public bytes.Buffer
		must(t, entity.Serialize(&public))
		keys[name] = maintainer{entity: entity, public: public.Bytes()}
	}
	for name, days := range map[string]int{"expired": 20, "own": 9, "old": 8, "new": 7, "later": 6} {
		created := func() time.Time { return time.Now().AddDate(0, 0, -days) }
		entity, err := openpgp.NewEntity(name, "", "", &packet.Config{Algorithm: packet.PubKeyAlgoEdDSA, Time: created, KeyLifetimeSecs: 10 * 86400})
		must(t, err)
		add(name, entity)
	}
	old := keys["old"].entity
	must(t, old.RevokeKey(packet.KeyCompromised, "", nil))
	add("old!", old)
	old.Revocations = nil
	self := old.PrimaryIdentity().SelfSignature
	self.CreationTime, self.KeyLifetimeSecs = time.Now(), new(uint32(100*86400))
	must(t, self.SignUserId("old", old.PrimaryKey, old.PrivateKey, nil))
	add("old+", old)
	return keys
}

func (k testKeys) keyring(names string) (binary []byte) {
	for name := range strings.FieldsSeq(names) {
		binary = append(binary, k[name].public...)
	}
	return binary
}

// release returns the directory of a release 1.2.0 with a keyring, which all current keys have signed.
func (k testKeys) release(t *testing.T, current, retired string) string {
	t.Helper()
	text := []byte("muster 1.2.0\nretired:")
	for name := range strings.FieldsSeq(retired) {
		text = fmt.Appendf(text, " %X", k[name].entity.PrimaryKey.Fingerprint)
	}
	var signers []*packet.PrivateKey
	for name := range strings.FieldsSeq(current) {
		signers = append(signers, k[name].entity.PrivateKey)
	}
	var keyring, signatures bytes.Buffer
	w, err := clearsign.EncodeMulti(&keyring, signers, nil)
	must(t, err)
	_, err = fmt.Fprintf(w, "%s\n%s", text, maintainer{public: k.keyring(current)}.armored(t))
	must(t, err)
	must(t, w.Close())
	sums := fmt.Appendf(nil, "%064d  muster-1.2.0-linux-arm64.deb\n%x  release-keyring.asc\n", 0, sha256.Sum256(keyring.Bytes()))
	w, err = armor.Encode(&signatures, openpgp.SignatureType, nil)
	must(t, err)
	for _, key := range signers {
		signature := &packet.Signature{Version: 4, PubKeyAlgo: key.PubKeyAlgo, Hash: new(packet.Config).Hash(), CreationTime: time.Now(), IssuerKeyId: &key.KeyId}
		hash := sha256.New()
		hash.Write(sums)
		must(t, signature.Sign(hash, key, nil))
		must(t, signature.Serialize(w))
	}
	must(t, w.Close())
	dir := t.TempDir()
	for name, content := range map[string][]byte{"release-keyring.asc": keyring.Bytes(), "SHA256SUMS": sums, "SHA256SUMS.asc": signatures.Bytes()} {
		must(t, os.WriteFile(dir+"/"+name, content, 0o600))
	}
	return dir
}

// The installers and --from apply the same rules to a host's keys.
func TestKeyRotation(t *testing.T) {
	keys := newTestKeys(t)
	for name, tt := range map[string]struct {
		stored, installed, current, retired, want string
		rejected                                  bool
	}{
		"no change":                 {stored: "old", current: "old", want: "old"},
		"a later expiry date":       {stored: "old", current: "old+", want: "old+"},
		"an earlier copy":           {stored: "old+", current: "old", want: "old+"},
		"a successor":               {stored: "old", current: "old new", want: "old new"},
		"an earlier keyring":        {stored: "old new", current: "old", want: "old new"},
		"retirement":                {stored: "old new", current: "new", retired: "old", want: "new"},
		"a retired key stays out":   {stored: "new", current: "old new", want: "new"},
		"the user's other keys":     {stored: "own old later", current: "old new", want: "own old later new"},
		"a downgrade":               {stored: "old", installed: "1.10.0", current: "old new", want: "old"},
		"a downgrade of a package":  {stored: "old", installed: "1.3.0~rc.1", current: "old new", want: "old"},
		"after a prerelease":        {stored: "old", installed: "1.2.0~rc.1", current: "old new", want: "old new"},
		"the first signer expired":  {stored: "expired new", current: "expired new later", want: "expired new later"},
		"a revocation is final":     {stored: "old! new", current: "old+ new", want: "old! new"},
		"an unknown signer":         {stored: "old", current: "new", retired: "old", want: "old", rejected: true},
		"a revoked signer":          {stored: "old!", current: "old+ new", want: "old!", rejected: true},
		"an expired signer":         {stored: "expired", current: "expired new", want: "expired", rejected: true},
		"both of them are replaced": {stored: "old new", current: "new later", retired: "old", want: "new later"},
	} {
		dir, path := keys.release(t, tt.current, tt.retired), t.TempDir()+"/key"
		must(t, os.WriteFile(path, keys.keyring(tt.stored), 0o600))
		err := KeyUpdate{Keyring: dir + "/release-keyring.asc", Installed: []string{tt.installed}}.File(t.Context(), path, io.Discard)
		if got, _ := os.ReadFile(path); !bytes.Equal(got, keys.keyring(tt.want)) || (err != nil) != tt.rejected {
			t.Errorf("%s: the installer did not leave the keys %q: %v", name, tt.want, err)
		}

		p, err := newProvisioner(t.Context(), envWith(nil), Options{From: dir})
		must(t, err)
		got := keys.keyring(tt.stored)
		h := &host{facts: facts{version: tt.installed, releaseKey: base64.StdEncoding.EncodeToString(got)}}
		if err = p.verifyForHost(t.Context(), h); h.keyring != nil {
			got = h.keyring.Binary
		}
		if !bytes.Equal(got, keys.keyring(tt.want)) || (err != nil) != tt.rejected {
			t.Errorf("%s: --from did not leave the keys %q: %v", name, tt.want, err)
		}
	}
}

func TestDamagedKeyringChangesNoKey(t *testing.T) {
	keys := newTestKeys(t)
	dir, path := keys.release(t, "old new", ""), t.TempDir()+"/key"
	must(t, os.WriteFile(path, keys.keyring("old"), 0o600))
	keyring := dir + "/release-keyring.asc"
	intact, err := os.ReadFile(keyring)
	must(t, err)
	for _, content := range [][]byte{bytes.Replace(intact, []byte("1.2.0"), []byte("1.3.0"), 1), intact[:len(intact)/2], nil} {
		must(t, os.WriteFile(keyring, content, 0o600))
		err := KeyUpdate{Keyring: keyring}.File(t.Context(), path, io.Discard)
		if got, _ := os.ReadFile(path); err == nil || !bytes.Equal(got, keys.keyring("old")) {
			t.Errorf("the installer accepted %d bytes: %v", len(content), err)
		}
		var output strings.Builder
		env := envWith(nil)
		env.Err = &output
		p, err := newProvisioner(t.Context(), env, Options{From: dir, key: path})
		must(t, err)
		if !bytes.Equal(p.keyring.Binary, keys.keyring("old")) || !strings.Contains(output.String(), "is not updated") {
			t.Errorf("--from accepted %d bytes: %s", len(content), &output)
		}
	}
}

func TestRotationKeepsTheKeyringReadable(t *testing.T) {
	const sizeLimit = 32 << 10
	keys := newTestKeys(t)
	dir, path := keys.release(t, "old new", ""), t.TempDir()+"/key"
	copies := (sizeLimit - len(keys.keyring("old"))) / len(keys.keyring("own"))
	stored := keys.keyring(strings.Repeat("own ", copies) + "old")
	must(t, os.WriteFile(path, stored, 0o600))
	err := KeyUpdate{Keyring: dir + "/release-keyring.asc"}.File(t.Context(), path, io.Discard)
	if got, _ := os.ReadFile(path); err == nil || !strings.Contains(err.Error(), "add the keys") || !bytes.Equal(got, stored) {
		t.Errorf("the keyring grew from %d to %d bytes: %v", len(stored), len(got), err)
	}
}
