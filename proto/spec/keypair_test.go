package spec

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"slices"
	"strings"
	"testing"
)

func selfSigned(t *testing.T) (certificate, key string) {
	t.Helper()
	public, private, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{DNSNames: []string{"example.org"}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	pkcs8, failed := x509.MarshalPKCS8PrivateKey(private)
	if err := errors.Join(err, failed); err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})), string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: pkcs8}))
}

// TestRepairPEM checks that crypto/tls, which the proxy uses, finds the complete chain.
func TestRepairPEM(t *testing.T) {
	leaf, key := selfSigned(t)
	intermediate, _ := selfSigned(t)
	if intact := leaf + intermediate + key; string(RepairPEM([]byte(intact))) != intact {
		t.Error("intact text is changed")
	}
	for name, content := range map[string]string{
		"joined certificates":  strings.TrimSpace(leaf) + intermediate + key,
		"no final newline":     leaf + strings.TrimSpace(intermediate) + strings.TrimSpace(key),
		"byte order marks":     "\ufeff" + leaf + "\ufeff" + intermediate + "\ufeff" + key,
		"one line":             strings.ReplaceAll(leaf+intermediate+key, "\n", " "),
		"indented, with CRLF":  strings.ReplaceAll(key+leaf+intermediate, "\n", "\r\n  "),
		"text between blocks":  "subject=CN = a\n" + strings.TrimSpace(leaf) + "Bag Attributes\n" + intermediate + key,
		"with other PEM types": leaf + intermediate + "-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n" + key,
	} {
		repaired := RepairPEM([]byte(content))
		pair, err := tls.X509KeyPair(repaired, repaired)
		if _, rejected := ParseKeyPair([]byte(content)); err != nil || rejected != nil || len(pair.Certificate) != 2 {
			t.Errorf("%s: %d certificates: %v, %v", name, len(pair.Certificate), err, rejected)
		}
	}
}

func TestDamagedChainsAreRejected(t *testing.T) {
	leaf, key := selfSigned(t)
	intermediate, _ := selfSigned(t)
	lines := slices.Collect(strings.Lines(intermediate))
	without := func(i int) string { return strings.Join(slices.Delete(slices.Clone(lines), i, i+1), "") }
	for _, tt := range []struct{ content, want string }{
		{leaf + without(2) + key, "a line is missing"},
		{leaf + without(0) + key, "it has no BEGIN line"},
		{leaf + intermediate[1:] + key, "it has no BEGIN line"},
		{leaf + without(len(lines)-1) + key, "it has no END line"},
		{leaf + without(len(lines)-1) + intermediate + key, "it has no END line"},
		{key + leaf + intermediate[:100], "it has no END line"},
		{leaf + strings.Replace(intermediate, "\nM", "\n!", 1) + key, "it is not valid base64"},
	} {
		if _, err := ParseKeyPair([]byte(tt.content)); err == nil || !strings.HasPrefix(err.Error(), "certificate 2 of the chain is damaged: "+tt.want) {
			t.Errorf("got %v, want %q", err, tt.want)
		}
	}
}
