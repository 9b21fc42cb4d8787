package rest

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/moby/moby/api/types/registry"

	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/credential"
)

// Call holds one request and its response writer. A handler can return the errors of Call's methods unchanged.
type Call struct {
	// Request provides the headers and any non-JSON body, which has no size limit.
	Request *http.Request
	// Version is the client's API version.
	Version Version
	// Name is the value of the route's placeholder.
	Name string
	// Query holds the parameters.
	Query url.Values

	w        http.ResponseWriter
	warnings []string
	// body is the JSON body, once it has been read.
	body []byte
	// finish completes a started response, given the handler's result.
	finish func(error)
}

// parseTarget sets Name and Query. It requires UTF-8, because gRPC cannot forward other text.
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

// Int reads an integer parameter. It returns fallback if the parameter is missing or empty.
func (c *Call) Int(key string, fallback int) (int, error) {
	written := c.Query.Get(key)
	if written == "" {
		return fallback, nil
	}
	n, err := strconv.Atoi(written)
	if err != nil {
		return 0, Invalidf("invalid %s %s: must be an integer", key, text.Quote(written))
	}
	return n, nil
}

// Time reads a timestamp, which clients write as SECONDS[.NANOSECONDS] since 1970. It returns the
// zero time if the parameter is missing, empty or 0.
func (c *Call) Time(key string) (time.Time, error) {
	written := c.Query.Get(key)
	if written == "" || written == "0" {
		return time.Time{}, nil
	}
	t, err := flags.ParseTime(written, time.Now())
	if err != nil {
		return time.Time{}, Invalidf("invalid %s %s: %v", key, text.Quote(written), err)
	}
	return t, nil
}

// ObjectVersion reads the "version" parameter of an update. It rejects 0, which the managers would
// treat as the current version.
func (c *Call) ObjectVersion() (uint64, error) {
	written := c.Query.Get("version")
	version, err := strconv.ParseUint(written, 10, 64)
	if err != nil || version == 0 {
		return 0, Invalidf("invalid version %s: must be the Version.Index of the object as it was read", text.Quote(written))
	}
	return version, nil
}

// RegistryAuth returns the credentials in X-Registry-Auth in the format that the managers accept. It
// returns "" if the header is missing or holds empty credentials. Clients send empty credentials if they have none for
// the registry.
func (c *Call) RegistryAuth() (string, error) {
	login, err := credential.Parse(c.Request.Header.Get(registry.AuthHeader))
	if user, secret := login.UserAndSecret(); err != nil || user == "" && secret == "" {
		return "", err
	}
	return login.Header(), nil
}
