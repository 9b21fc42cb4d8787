package logdriver

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	endpointOption = "otlp-endpoint"
	headersOption  = "otlp-headers"
)

// Set sets an option. An option that may contain a credential is stored in the credentials of d.
func Set(d *clusterpb.LogDriver, key, value string) {
	to := &d.Options
	if key == headersOption {
		to = &d.Credentials
	}
	if *to == nil {
		*to = make(map[string]string)
	}
	(*to)[key] = value
}

// KeepCredentials copies the old log driver's credentials to the new driver (next), if the new driver has none. The API
// redacts credentials, so they are missing from a spec that a client has read and written back. They are not copied if
// the log receiver changes.
func KeepCredentials(next, old *clusterpb.LogDriver) {
	same := Name(next) == Name(old) && next.GetOptions()[endpointOption] == old.GetOptions()[endpointOption]
	if next != nil && same && len(next.GetCredentials()) == 0 {
		next.Credentials = maps.Clone(old.GetCredentials())
	}
}

// allOptions merges the driver's options and credentials into one map. It rejects a credential that is
// stored as an option, and vice versa.
func allOptions(d *clusterpb.LogDriver) (map[string]string, error) {
	all := maps.Collect(maps.All(d.GetOptions()))
	if _, ok := all[headersOption]; ok {
		return nil, fmt.Errorf("log option %s: pass it in the driver's credentials, which are never shown", headersOption)
	}
	for key, value := range d.GetCredentials() {
		if key != headersOption {
			return nil, fmt.Errorf("unknown log credential %s: use %s", text.Quote(key), headersOption)
		}
		all[key] = value
	}
	return all, nil
}

// quoteOption formats an option for an error. It omits the value if the value may contain a credential.
func quoteOption(key, value string) string {
	if key == headersOption || strings.ContainsAny(value, "@?") {
		return key
	}
	return key + " " + text.Quote(value)
}

// parseHeaders reads the format of OTEL_EXPORTER_OTLP_HEADERS.
func parseHeaders(s string) (map[string]string, error) {
	headers := make(map[string]string)
	for pair := range strings.FieldsFuncSeq(s, func(r rune) bool { return r == ',' }) {
		name, escaped, ok := strings.Cut(pair, "=")
		name = strings.TrimSpace(name)
		value, err := url.PathUnescape(strings.TrimSpace(escaped))
		if !ok || err != nil || !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
			return nil, errors.New("use NAME=VALUE[,NAME=VALUE], with %2C for a comma and %25 for a percent sign")
		}
		headers[name] = value
	}
	return headers, nil
}
