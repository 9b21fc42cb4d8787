package driver

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"

	"github.com/muster/muster/proto/logdriver"
)

// maxPEM limits the size of a PEM file, in bytes.
const maxPEM = 4 << 20

// tlsConfig builds a TLS configuration. It reads the PEM files on each call, so that a new connection uses
// a renewed certificate.
func tlsConfig(o logdriver.TLS) (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: o.SkipVerify} //nolint:gosec // only if the user asks for it
	if o.CAFile != "" {
		roots, err := readPEM(o.CAFile)
		if err != nil {
			return nil, err
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(roots) {
			return nil, fmt.Errorf("%s contains no certificate", o.CAFile)
		}
	}
	if o.CertFile == "" {
		return config, nil
	}
	cert, err := readPEM(o.CertFile)
	if err != nil {
		return nil, err
	}
	key, err := readPEM(o.KeyFile)
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, fmt.Errorf("%s and %s: %w", o.CertFile, o.KeyFile, err)
	}
	config.Certificates = []tls.Certificate{pair}
	return config, nil
}

// readPEM reads a PEM file. It rejects devices and pipes, which could hang the daemon or exhaust its
// memory.
func readPEM(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Size() == 0 || info.Size() > maxPEM {
		return nil, fmt.Errorf("%s is not a PEM file", path)
	}
	return os.ReadFile(path)
}
