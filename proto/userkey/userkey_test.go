package userkey

import (
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
)

// The seed and its public key are test 1 of RFC 8032, 7.1, in the encoding of RFC 8410.
const (
	example       = "MSTRUSR-1-9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60"
	examplePublic = "302a300506032b6570032100d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a"
)

func TestTokenIDIsPublicKeyHash(t *testing.T) {
	token, err := ParseToken(example)
	if err != nil {
		t.Fatal(err)
	}
	info, _ := hex.DecodeString(examplePublic)
	want := fmt.Sprintf("%x", sha256.Sum256(info))
	cert, err := token.Certificate()
	if err != nil || token.ID() != want || ID(cert.Leaf) != want || !IsUser(cert.Leaf) || !IsID(want) {
		t.Errorf("id %s, %v; want %s for the token and its certificate", token.ID(), err, want)
	}
	if got := fmt.Sprint(token); got != "token "+want {
		t.Errorf("a token prints as %q", got)
	}
	if a, b := NewToken(), NewToken(); a == b {
		t.Error("two new tokens are equal")
	}
}

func FuzzParseToken(f *testing.F) {
	for _, s := range []string{example, example[:72], example + "00", example[10:], strings.ToUpper(example), ""} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		_, err := ParseToken(s)
		if valid := regexp.MustCompile(`^MSTRUSR-1-[0-9a-f]{64}$`).MatchString(s); valid != (err == nil) {
			t.Errorf("%q: %v", s, err)
		}
	})
}

func FuzzParseCertificate(f *testing.F) {
	certPEM, keyPEM, id, err := NewCertificate("alice", time.Now().Add(time.Hour))
	if err != nil {
		f.Fatal(err)
	}
	if _, err := tls.X509KeyPair(certPEM, keyPEM); err != nil {
		f.Fatal(err)
	}
	if cert, err := ParseCertificate(certPEM); err != nil || ID(cert) != id {
		f.Fatalf("a new certificate is not read back as %s: %v", id, err)
	}
	f.Add(certPEM)
	f.Add(keyPEM)
	f.Fuzz(func(t *testing.T, data []byte) {
		if cert, err := ParseCertificate(data); err == nil && !IsUser(cert) || err != nil && !errdefs.IsInvalidArgument(err) {
			t.Errorf("%q: %v", data, err)
		}
	})
}
