package mtls

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/atomicfile"
)

// fileName is the file that contains the private key, the certificate chain and the roots. It is a
// single file, because a crash between two writes could leave a mismatched key and certificate.
const fileName = "node.pem"

// Load reads the credentials that Save wrote to dir. It returns NotFound if there are none and
// DataLoss if the file is damaged. The credentials may have expired.
func Load(dir string) (*Credentials, error) {
	return LoadWith(dir, func(data []byte) ([]byte, error) { return data, nil })
}

// LoadWith is like Load, for a file written by SaveWith. It returns errors from decode unchanged.
func LoadWith(dir string, decode func([]byte) ([]byte, error)) (*Credentials, error) {
	path := filepath.Join(dir, fileName)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errdefs.ErrNotFound.WithMessage("this node is in no cluster: there is no " + path)
	}
	if err != nil {
		return nil, fmt.Errorf("read node identity: %w", err)
	}
	if data, err = decode(data); err != nil {
		return nil, err
	}
	c, err := unmarshal(data)
	if err != nil {
		return nil, errdefs.ErrDataLoss.WithMessage(fmt.Sprintf(
			"node identity %s is damaged: %v; restore it from a backup, or leave the cluster and join again", path, err))
	}
	return c, nil
}

// Save atomically writes the credentials to dir, readable only by the owner. Once it returns nil,
// they survive a power loss.
func (c *Credentials) Save(dir string) error {
	return c.SaveWith(dir, func(data []byte) []byte { return data })
}

// SaveWith is like Save, but passes the file's content through encode, to encrypt it.
func (c *Credentials) SaveWith(dir string, encode func([]byte) []byte) error {
	data, err := c.marshal()
	if err != nil {
		return fmt.Errorf("save node identity: %w", err)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("save node identity: %w", err)
	}
	if err := atomicfile.Write(filepath.Join(dir, fileName), encode(data)); err != nil {
		return fmt.Errorf("save node identity: %w", err)
	}
	return nil
}

// Remove deletes the credentials in dir when the node leaves a cluster. It is not an error if there
// are none.
func Remove(dir string) error {
	if err := os.Remove(filepath.Join(dir, fileName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove node identity: %w", err)
	}
	return atomicfile.SyncDir(dir)
}

func (c *Credentials) marshal() ([]byte, error) {
	key, err := x509.MarshalPKCS8PrivateKey(c.Certificate.PrivateKey)
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	_ = pem.Encode(&b, &pem.Block{Type: "PRIVATE KEY", Bytes: key})
	for _, der := range c.Certificate.Certificate {
		_ = pem.Encode(&b, &pem.Block{Type: "CERTIFICATE", Bytes: der})
	}
	b.Write(c.RootPEM)
	return b.Bytes(), nil
}

// unmarshal is the inverse of marshal. The roots are the self-signed certificates.
func unmarshal(data []byte) (*Credentials, error) {
	block, rest := pem.Decode(data)
	if block == nil || block.Type != "PRIVATE KEY" {
		return nil, errors.New("it does not start with a private key")
	}
	parsed, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("read private key: %w", err)
	}
	key, ok := parsed.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("a private key of type %T cannot sign", parsed)
	}
	certs, err := ParseCertificates(rest)
	if err != nil {
		return nil, fmt.Errorf("read certificates: %w", err)
	}
	var chain, roots []*x509.Certificate
	for _, cert := range certs {
		if SelfSigned(cert) {
			roots = append(roots, cert)
		} else {
			chain = append(chain, cert)
		}
	}
	return newCredentials(key, chain, roots)
}
