package flags

import (
	"encoding/csv"
	"errors"
	"slices"
	"strings"

	"golang.org/x/net/idna"

	"github.com/muster/muster/internal/route/routeopt"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

// Route is an HTTP route: HOST[/PATH] or host=HOST, followed by other keys. The port defaults to 80.
var Route = Kind[*clusterpb.Route]{"route", parseRoute}

func routeForm() string {
	var keys []string
	for _, f := range routeopt.Fields(nil) {
		keys = append(keys, f.Key)
	}
	return "must be host=HOST[,path=PATH][,exact][,port=PORT][,tls=auto|internal|off|SECRET][,redirect=false][,sticky]" +
		"[,allow=CIDR[;CIDR...]][,protocol=http|h2c|https][,strip-path][,OPTION=VALUE...]; the options are " + strings.Join(keys, ", ")
}

// NewRoute returns a route with the defaults that [SetRouteKey] starts from.
func NewRoute() *clusterpb.Route { return &clusterpb.Route{Port: 80} }

func parseRoute(s string) (*clusterpb.Route, error) {
	fields, err := csv.NewReader(strings.NewReader(s)).Read()
	if errors.Is(err, csv.ErrBareQuote) {
		return nil, errorf(`has a quote inside a field: put the whole field in quotes, and double the quotes inside it`)
	}
	if err != nil || strings.ContainsAny(s, "\r\n") {
		return nil, errorf("%s", routeForm())
	}
	if first := fields[0]; !strings.Contains(first, "=") {
		if strings.Contains(first, "://") {
			return nil, errorf("is a URL: remove the scheme")
		}
		host, path, hasPath := strings.Cut(first, "/")
		if fields[0] = "host=" + host; hasPath {
			fields = append(fields, "path=/"+path)
		}
	}
	r, given := NewRoute(), make(map[string]bool)
	for i, field := range fields {
		key, value, hasValue := strings.Cut(field, "=")
		if key = strings.ToLower(strings.TrimSpace(key)); given[key] && !isRouteList(key) {
			return nil, errorf("has the key %s twice", key)
		}
		given[key] = true
		if !hasValue && slices.Contains([]string{"exact", "redirect", "sticky", "strip-path", "hsts"}, key) {
			value = "true"
		}
		if err := SetRouteKey(r, key, value); err != nil {
			if i > 0 && !hasValue {
				return nil, explainComma(fields[i-1], err)
			}
			if i > 0 && errors.Is(err, errUnknownKey) && strings.HasSuffix(routeKey(fields[i-1]), "-header") {
				return nil, errorf(`unknown key %q: if it is part of the header, put the whole field in quotes, as in "response-header=Cache-Control: public, max-age=60"`, key)
			}
			return nil, err
		}
	}
	if r.GetHost() == "" {
		return nil, errorf("has no host: %s", routeForm())
	}
	return r, nil
}

func routeKey(field string) string {
	key, _, _ := strings.Cut(field, "=")
	return strings.ToLower(strings.TrimSpace(key))
}

// explainComma replaces the error for a field without a key, if a comma in the previous field is the likely cause.
func explainComma(previous string, err error) error {
	switch key := routeKey(previous); {
	case strings.HasSuffix(key, "-header"):
		return errorf(`has a comma in a header: put the whole field in quotes, as in "response-header=Vary: A, B"`)
	case isRouteList(key):
		return errorf("has a comma in the list %s: separate its values with semicolons", key)
	}
	return err
}

// SetRouteKey sets one field of a route. The field is identified by its key in the [Route] syntax.
func SetRouteKey(r *clusterpb.Route, key, value string) (err error) {
	switch key {
	case "host":
		r.Host, err = parseRouteHost(value)
		return err
	case "path":
		r.Path = value
	case "exact":
		r.Exact, err = Bool.Parse(value)
	case "port":
		if r.Port, err = parsePort(value); err != nil {
			err = errors.New("must be from 1 to 65535")
		}
	case "tls":
		r.Tls, r.Secret, err = parseRouteTLS(value)
	case "redirect":
		var redirect bool
		redirect, err = Bool.Parse(value)
		r.NoRedirect = !redirect
	case "sticky":
		r.Sticky, err = Bool.Parse(value)
	case "allow":
		r.Allow, err = parseAllowed(r.GetAllow(), value)
		return err
	case "protocol":
		r.Protocol, err = OneOf([]string{"http", "h2c", "https"}, map[string]clusterpb.Route_Protocol{
			"http": clusterpb.Route_PROTOCOL_UNSPECIFIED, "h2c": clusterpb.Route_PROTOCOL_H2C, "https": clusterpb.Route_PROTOCOL_HTTPS,
		}).Parse(value)
	case "strip-path":
		r.StripPath, err = Bool.Parse(value)
	default:
		return setRouteOption(r, key, value)
	}
	if err != nil {
		return errorf("%s %q %s", key, value, err)
	}
	return nil
}

// parseRouteHost returns a host as clients send it: in lower case, in Punycode and without a trailing dot.
func parseRouteHost(s string) (string, error) {
	name, isWildcard := strings.CutPrefix(s, "*.")
	if ascii, err := idna.Lookup.ToASCII(name); err == nil {
		name = ascii
	}
	if name = strings.ToLower(strings.TrimSuffix(name, ".")); isWildcard {
		name = "*." + name
	}
	if err := spec.ValidateRouteHost(name); err != nil {
		return "", err
	}
	return name, nil
}

func parseRouteTLS(s string) (mode clusterpb.Route_Tls, secret string, err error) {
	switch {
	case s == "auto":
		return clusterpb.Route_TLS_UNSPECIFIED, "", nil
	case s == "internal":
		return clusterpb.Route_TLS_INTERNAL, "", nil
	case s == "off":
		return clusterpb.Route_TLS_OFF, "", nil
	case strings.TrimPrefix(s, "secret:") == "" || s == "true" || s == "false":
		return 0, "", errors.New("must be auto, internal, off or the name of a secret")
	}
	return clusterpb.Route_TLS_SECRET, strings.TrimPrefix(s, "secret:"), nil
}
