package spec

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"strings"

	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/textfile"
)

const (
	// MaxKeyPair limits the certificate chain and key of a host, in bytes.
	MaxKeyPair = 16 << 10

	beginCertificate, endCertificate = "-----BEGIN CERTIFICATE-----", "-----END CERTIFICATE-----"
)

// pemMarker matches the line that starts or ends a PEM block, with the white space around it.
var pemMarker = lazyregexp.New(`\s*(-----(?:BEGIN|END) [A-Z0-9 ]+-----)\s*`)

// RepairPEM returns PEM text in UTF-8 with each BEGIN and END marker on a line of its own. Concatenated files often
// have joined lines or a byte order mark between two blocks, and encoding/pem silently skips the affected blocks.
func RepairPEM(content []byte) []byte {
	decoded := bytes.ReplaceAll(textfile.Decode(content), []byte("\ufeff"), nil)
	separated := pemMarker().ReplaceAll(decoded, []byte("\n$1\n"))
	return bytes.TrimPrefix(bytes.ReplaceAll(separated, []byte("-----\n\n-----"), []byte("-----\n-----")), []byte("\n"))
}

// ParseKeyPair checks that content, after [RepairPEM], is a PEM certificate chain with the private key of its first
// certificate, and returns that certificate. The error never quotes the content.
func ParseKeyPair(content []byte) (*x509.Certificate, error) {
	if size := len(textfile.Decode(content)); size > MaxKeyPair {
		return nil, fmt.Errorf("it has %d bytes, and the limit is %d KiB", size, MaxKeyPair>>10)
	}
	repaired := RepairPEM(content)
	if err := checkCertificateBlocks(repaired); err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(repaired, repaired)
	if err == nil {
		return pair.Leaf, nil
	}
	problem := "the certificate or the key cannot be parsed"
	switch s := string(repaired); {
	case !strings.Contains(s, beginCertificate):
		problem = "it has no PEM certificate"
	case !strings.Contains(s, "PRIVATE KEY-----"):
		problem = "it has no PEM private key"
	case strings.Contains(s, "ENCRYPTED"):
		problem = "the key is encrypted"
	case strings.Contains(err.Error(), "does not match"):
		problem = "the key does not belong to the first certificate"
	}
	return nil, fmt.Errorf("%s; it must contain the certificate, its intermediates and its private key", problem)
}

// checkCertificateBlocks rejects a damaged certificate anywhere in a chain. crypto/tls parses only the first
// certificate. It skips a block that is not valid PEM, and sends the other blocks unchecked.
func checkCertificateBlocks(repaired []byte) error {
	for i, part := range strings.SplitAfter(string(repaired), endCertificate) {
		if damage := damageOf(part); damage != "" {
			return fmt.Errorf("certificate %d of the chain is damaged: %s", i+1, damage)
		}
	}
	return nil
}

// damageOf describes the defect of the certificate at the end of a text, or returns "". It checks only the outer ASN.1
// structure, because crypto/x509 rejects some old CA certificates that other clients accept.
func damageOf(part string) string {
	_, body, started := strings.Cut(part, beginCertificate)
	ended := strings.HasSuffix(part, endCertificate)
	block, _ := pem.Decode([]byte(beginCertificate + body))
	switch {
	case !started && !ended:
		return ""
	case !started:
		return "it has no BEGIN line"
	case !ended || strings.Contains(body, "-----BEGIN "):
		return "it has no END line"
	case block == nil:
		return "it is not valid base64"
	}
	var certificate struct {
		Content, Algorithm asn1.RawValue
		Signature          asn1.BitString
	}
	if rest, err := asn1.Unmarshal(block.Bytes, &certificate); err != nil || len(rest) > 0 {
		return "a line is missing, repeated or changed"
	}
	return ""
}
