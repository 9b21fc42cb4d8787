package rest

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/moby/moby/api/types/registry"

	"github.com/muster/muster/cli/logprint"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/credential"
)

// Call is one request and the means to answer it. The errors of its methods can be
// returned by a handler as they are.
type Call struct {
	// Request gives the headers, and a body that is not JSON, which is not bounded.
	Request *http.Request
	// Version is the one that the client speaks.
	Version Version
	// Name is what stands for the placeholder of the route.
	Name string
	// Query holds the parameters.
	Query url.Values

	w http.ResponseWriter
	// finish ends an answer that has begun, given what the handler returned.
	finish func(error)
}

// parseTarget sets Name and Query. Text that is not UTF-8 could not be sent on by gRPC.
func (c *Call) parseTarget(name string) (err error) {
	c.Name = name
	if c.Query, err = url.ParseQuery(c.Request.URL.RawQuery); err != nil {
		return Invalidf("invalid query: %v", err)
	}
	if query, _ := url.QueryUnescape(c.Request.URL.RawQuery); !utf8.ValidString(query) || !utf8.ValidString(name) {
		return Invalidf("the path and the query must be UTF-8")
	}
	return nil
}

// Bool reads a parameter as Docker does: it is true unless it is missing, empty, 0, no,
// false or none.
func (c *Call) Bool(key string) bool {
	switch strings.ToLower(strings.TrimSpace(c.Query.Get(key))) {
	case "", "0", "no", "false", "none":
		return false
	}
	return true
}

// Int reads a whole number, which is fallback if the parameter is missing or empty.
func (c *Call) Int(key string, fallback int) (int, error) {
	written := c.Query.Get(key)
	if written == "" {
		return fallback, nil
	}
	n, err := strconv.Atoi(written)
	if err != nil {
		return 0, Invalidf("invalid %s %s: must be a whole number", key, text.Quote(written))
	}
	return n, nil
}

// Time reads a moment, which clients write as SECONDS[.NANOSECONDS] since 1970. It is
// the zero time if the parameter is missing, empty or 0.
func (c *Call) Time(key string) (time.Time, error) {
	written := c.Query.Get(key)
	if written == "" || written == "0" {
		return time.Time{}, nil
	}
	t, err := logprint.ParseTime(written, time.Now())
	if err != nil {
		return time.Time{}, Invalidf("invalid %s %s: %v", key, text.Quote(written), err)
	}
	return t, nil
}

// ObjectVersion reads the parameter "version" of an update. It is never 0, which the
// managers would take for "whichever is current".
func (c *Call) ObjectVersion() (uint64, error) {
	written := c.Query.Get("version")
	version, err := strconv.ParseUint(written, 10, 64)
	if err != nil || version == 0 {
		return 0, Invalidf("invalid version %s: must be the Version.Index of the object as it was read", text.Quote(written))
	}
	return version, nil
}

// RegistryAuth returns the login in X-Registry-Auth in the form that the managers take.
// It is "" without the header, and for the empty login that clients send in its place.
func (c *Call) RegistryAuth() (string, error) {
	login, err := credential.Parse(c.Request.Header.Get(registry.AuthHeader))
	if user, secret := login.UserAndSecret(); err != nil || user == "" && secret == "" {
		return "", err
	}
	return login.Header(), nil
}
