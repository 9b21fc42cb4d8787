// Package contexts stores the settings that a client needs to connect to a cluster: addresses, the
// root certificate and a credential. docs/reference/access.md describes the file.
package contexts

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/client/endpoint"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/textfile"
	"github.com/muster/muster/proto/access"
)

const (
	// MaxSize is the maximum size of an encoded context, in bytes.
	MaxSize  = 256 << 10
	maxHosts = 32
)

// Context holds the settings for connecting to one cluster.
type Context struct {
	// Name is not stored in the file. The user chooses it on import.
	Name        string `json:"-"`
	Description string `json:"description,omitempty"`
	// Hosts are the tcp or ssh addresses of managers, or one unix address.
	Hosts []endpoint.Endpoint `json:"hosts"`
	// CA holds the PEM roots that verify tcp hosts.
	CA string `json:"ca,omitempty"`
	// Cluster, if set, is the cluster ID that managers must have. The root CA alone does not identify a cluster,
	// because clusters may share a root CA.
	Cluster string `json:"cluster,omitempty"`
	// Managers has the addresses of the cluster's managers as of the last refresh of the hosts: their control addresses,
	// which detect a change, and the URLs of their ssh hosts, which are tried first. It is empty if the hosts are fixed.
	Managers []string `json:"managers,omitempty"`
	Credential
}

// file is the stored form of a context. Earlier releases reject several ssh hosts, so all but the first are stored in a
// field that those releases ignore.
type file struct {
	Context
	FallbackHosts []endpoint.Endpoint `json:"fallbackHosts,omitempty"`
}

// Credential is a token, or a PEM certificate with its key. It is zero before a login.
type Credential struct {
	Token       string `json:"token,omitempty"`
	Certificate string `json:"certificate,omitempty"`
	Key         string `json:"key,omitempty"`
	// User and Expires were returned by the cluster when it accepted the credential. They are zero if unknown.
	User    string    `json:"user,omitempty"`
	Expires time.Time `json:"expires,omitzero"`
	// IDTokenDigest is the SHA-256 of the ID token with which a CI job obtained the credential, in hex.
	IDTokenDigest string `json:"idTokenDigest,omitempty"`
}

// Parse parses and validates a context in JSON or base64-encoded JSON. Base64 is accepted because some CI systems
// can mask only base64 values. Errors never quote a credential.
func Parse(data []byte) (c Context, _ error) {
	if len(data) > MaxSize {
		return c, fmt.Errorf("a context must not be larger than %d KiB", MaxSize>>10)
	}
	data = textfile.Decode(data)
	if decoded, err := base64.StdEncoding.AppendDecode(nil, bytes.TrimSpace(data)); err == nil {
		data = textfile.Decode(decoded)
	}
	if !json.Valid(data) {
		return c, errors.New(`not a context: expected the JSON that "muster context export" writes, optionally base64-encoded`)
	}
	var f file
	if err := json.Unmarshal(data, &f); err != nil {
		return c, err
	}
	c = f.Context
	c.Hosts = append(c.Hosts, f.FallbackHosts...)
	return c, c.Validate()
}

// Marshal encodes a context as a file, including its credential.
func (c Context) Marshal() ([]byte, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	f := file{Context: c}
	if !c.IsTCP() {
		f.Hosts, f.FallbackHosts = c.Hosts[:1], c.Hosts[1:]
	}
	data, err := json.MarshalIndent(f, "", "  ")
	return append(data, '\n'), err
}

// Validate rejects a context that cannot be used to connect.
func (c Context) Validate() error {
	if err := cmp.Or(text.CheckLine("description", c.Description), text.CheckLine("user", c.User), text.CheckLine("cluster", c.Cluster)); err != nil {
		return err
	}
	switch {
	case len(c.Hosts) == 0 || len(c.Hosts) > maxHosts:
		return fmt.Errorf("the context has %d hosts, but must have 1 to %d", len(c.Hosts), maxHosts)
	case slices.Contains(c.Hosts, endpoint.Endpoint{}):
		return errors.New("one of the hosts is empty")
	case c.IsTCP():
		_, err := c.TLS()
		return err
	case len(c.Hosts) > 1 && slices.ContainsFunc(c.Hosts, func(e endpoint.Endpoint) bool { return e.Scheme != endpoint.SSH }):
		return errors.New("a context with several hosts can only have tcp:// hosts, or only ssh:// hosts")
	case c.CA != "" || c.HasCredential():
		return errors.New("a root certificate and a credential are for tcp:// hosts only")
	}
	return nil
}

// IsTCP reports whether the context connects to managers' ports rather than a daemon's socket.
func (c Context) IsTCP() bool {
	return !slices.ContainsFunc(c.Hosts, func(e endpoint.Endpoint) bool { return e.Scheme != endpoint.TCP })
}

// HasCredential reports whether the context holds a secret.
func (c Context) HasCredential() bool { return c.Token != "" || c.Certificate != "" || c.Key != "" }

// IsLogin reports whether the credential is the result of "muster auth login".
func (c Credential) IsLogin() bool {
	return strings.HasPrefix(c.User, access.ProviderPrefix) || c.IDTokenDigest != ""
}
