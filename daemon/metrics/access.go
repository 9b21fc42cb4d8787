package metrics

import (
	"bytes"
	"crypto/subtle"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/textfile"
)

// minToken is the minimum token length. Short tokens are unsafe, because guesses are not rate-limited.
const minToken = 16

// Config holds the daemon's flags for the metrics address and client authentication. The files are
// read on each use, so that they can be replaced without a restart.
type Config struct {
	// Addr is [IP]:PORT; empty disables metrics.
	Addr string
	// TokenFile is an optional file with the bearer token that authenticates clients.
	TokenFile string
	// ClientCA is an optional PEM file with the CAs whose certificates authenticate clients.
	ClientCA string
}

// Port returns the port of Addr, or 0 if Addr is empty or invalid.
func (c Config) Port() uint32 {
	host, port, _ := net.SplitHostPort(c.Addr) // on error, port is empty
	if _, err := netip.ParseAddr(host); err != nil && host != "" {
		return 0
	}
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return 0
	}
	return uint32(number)
}

// Validate returns InvalidArgument for a configuration that would allow all clients or none.
func (c Config) Validate() error {
	var err error
	switch guarded := c.TokenFile != "" || c.ClientCA != ""; {
	case c.Addr == "" && guarded:
		err = errors.New("--metrics-token-file and --metrics-client-ca require --metrics-addr")
	case c.Addr == "":
	case c.Port() == 0:
		err = fmt.Errorf("--metrics-addr %q: use IP:PORT or :PORT, such as :9323", c.Addr)
	case !guarded:
		err = errors.New("--metrics-addr requires --metrics-token-file or --metrics-client-ca")
	default:
		if _, err = c.token(); err == nil {
			_, err = c.clientCAs()
		}
	}
	if err != nil {
		return fmt.Errorf("%w: %w", err, errdefs.ErrInvalidArgument)
	}
	return nil
}

// token returns the bearer token, which is empty if token authentication is disabled.
func (c Config) token() ([]byte, error) {
	if c.TokenFile == "" {
		return nil, nil
	}
	token, err := textfile.Read(c.TokenFile)
	if err != nil {
		return nil, fmt.Errorf("--metrics-token-file: %w", err)
	}
	token = bytes.TrimSpace(token)
	if len(token) < minToken || bytes.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return nil, fmt.Errorf("--metrics-token-file %s: must contain one token of at least %d ASCII characters", c.TokenFile, minToken)
	}
	return token, nil
}

// clientCAs returns the client CA pool, which is empty if certificate authentication is disabled. It is never nil,
// because a nil pool would make TLS trust the system CAs.
func (c Config) clientCAs() (*x509.CertPool, error) {
	pool := x509.NewCertPool()
	if c.ClientCA == "" {
		return pool, nil
	}
	pem, err := textfile.Read(c.ClientCA)
	if err != nil {
		return pool, fmt.Errorf("--metrics-client-ca: %w", err)
	}
	if !pool.AppendCertsFromPEM(pem) {
		return pool, fmt.Errorf("--metrics-client-ca %s: must contain certificates in PEM format", c.ClientCA)
	}
	return pool, nil
}

// isAuthorized reports whether a client has presented a verified certificate or the token.
func (c Config) isAuthorized(r *http.Request) (bool, error) {
	if len(r.TLS.VerifiedChains) > 0 {
		return true, nil
	}
	scheme, shown, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	token, err := c.token()
	return len(token) > 0 && strings.EqualFold(scheme, "Bearer") && subtle.ConstantTimeCompare([]byte(shown), token) == 1, err
}
