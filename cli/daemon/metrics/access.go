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
	"os"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
)

// minToken is the length of the shortest token: nothing slows down who guesses.
const minToken = 16

// Config says where metrics are served and to whom, as the daemon's flags do. The
// files are read for each use, so that they can be replaced without a restart.
type Config struct {
	// Addr is [IP]:PORT; empty serves no metrics.
	Addr string
	// TokenFile holds a bearer token that admits a client; may be empty.
	TokenFile string
	// ClientCA is a PEM file of authorities whose certificates admit one; may be empty.
	ClientCA string
}

// Port is the port of Addr; 0 if Addr is empty or not valid.
func (c Config) Port() uint32 {
	host, port, _ := net.SplitHostPort(c.Addr) // an error leaves no port
	if _, err := netip.ParseAddr(host); err != nil && host != "" {
		return 0
	}
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return 0
	}
	return uint32(number)
}

// Validate refuses, as InvalidArgument, what admits everybody or nobody.
func (c Config) Validate() error {
	var err error
	switch guarded := c.TokenFile != "" || c.ClientCA != ""; {
	case c.Addr == "" && guarded:
		err = errors.New("--metrics-token-file and --metrics-client-ca need --metrics-addr")
	case c.Addr == "":
	case c.Port() == 0:
		err = fmt.Errorf("--metrics-addr %q: use IP:PORT or :PORT, such as :9323", c.Addr)
	case !guarded:
		err = errors.New("--metrics-addr needs --metrics-token-file or --metrics-client-ca")
	default:
		if _, err = c.token(); err == nil {
			_, err = c.authorities()
		}
	}
	if err != nil {
		return fmt.Errorf("%w: %w", err, errdefs.ErrInvalidArgument)
	}
	return nil
}

// token is empty if no token admits a client.
func (c Config) token() ([]byte, error) {
	if c.TokenFile == "" {
		return nil, nil
	}
	token, err := os.ReadFile(c.TokenFile)
	if err != nil {
		return nil, fmt.Errorf("--metrics-token-file: %w", err)
	}
	token = bytes.TrimSpace(token)
	if len(token) < minToken || bytes.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return nil, fmt.Errorf("--metrics-token-file %s: want one word of at least %d ASCII characters", c.TokenFile, minToken)
	}
	return token, nil
}

// authorities is empty if no certificate admits a client, and never nil: TLS would
// trust those of the system then.
func (c Config) authorities() (*x509.CertPool, error) {
	pool := x509.NewCertPool()
	if c.ClientCA == "" {
		return pool, nil
	}
	pem, err := os.ReadFile(c.ClientCA)
	if err != nil {
		return pool, fmt.Errorf("--metrics-client-ca: %w", err)
	}
	if !pool.AppendCertsFromPEM(pem) {
		return pool, fmt.Errorf("--metrics-client-ca %s: want certificates in PEM format", c.ClientCA)
	}
	return pool, nil
}

// admits reports whether a client has shown a certificate that was verified, or the token.
func (c Config) admits(r *http.Request) (bool, error) {
	if len(r.TLS.VerifiedChains) > 0 {
		return true, nil
	}
	scheme, shown, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	token, err := c.token()
	return len(token) > 0 && strings.EqualFold(scheme, "Bearer") && subtle.ConstantTimeCompare([]byte(shown), token) == 1, err
}
