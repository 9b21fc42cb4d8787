package network

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/kube/kubeaccess"
	"github.com/muster/muster/internal/route/routeopt"
)

// The defaults of ingress-nginx.
const (
	nginxBurstMultiplier = 5
	nginxTimeout         = time.Minute
	nginxCORSMethods     = "GET, PUT, POST, DELETE, PATCH, OPTIONS"
	nginxCORSHeaders     = "DNT,Keep-Alive,User-Agent,X-Requested-With,If-Modified-Since,Cache-Control,Content-Type,Range,Authorization"
	nginxCORSMaxAge      = "1728000"
)

// nginxOptions returns the annotations of ingress-nginx that are not about authentication. An option may depend on
// earlier ones.
func nginxOptions() []option {
	return []option{
		{nginxPrefix + "configuration-snippet", restricting, setSnippet},
		{nginxPrefix + "custom-headers", restricting, func(s *settings, value string) (err error) {
			s.headers, err = s.localName(value)
			return err
		}},
		{nginxPrefix + "upstream-vhost", restricting, setRequestHeader("Host")},
		{nginxPrefix + "x-forwarded-prefix", tuning, func(s *settings, value string) error {
			if s.nginx("rewrite-target") == "" { // as in ingress-nginx
				return nil
			}
			return setRequestHeader("X-Forwarded-Prefix")(s, value)
		}},

		{nginxPrefix + "cors-allow-origin", tuning, setOrigins},
		{nginxPrefix + "enable-cors", tuning, enableCORS},
		{nginxPrefix + "cors-allow-methods", tuning, setCORSHeader("Allow-Methods")},
		{nginxPrefix + "cors-allow-headers", tuning, setCORSHeader("Allow-Headers")},
		{nginxPrefix + "cors-expose-headers", tuning, setCORSHeader("Expose-Headers")},
		{nginxPrefix + "cors-max-age", tuning, func(s *settings, value string) error {
			_, err := parseCount(value)
			return cmp.Or(err, setCORSHeader("Max-Age")(s, value))
		}},
		{nginxPrefix + "cors-allow-credentials", tuning, func(s *settings, value string) error {
			allowed, err := parseBool(value)
			return cmp.Or(err, setCORSHeader("Allow-Credentials")(s, map[bool]string{true: "true"}[allowed]))
		}},

		{nginxPrefix + "permanent-redirect", restricting, setRedirect(http.StatusMovedPermanently)},
		{nginxPrefix + "permanent-redirect-code", tuning, setRedirectCode("permanent-redirect")},
		{nginxPrefix + "temporal-redirect", restricting, setRedirect(http.StatusFound)},
		{nginxPrefix + "temporal-redirect-code", tuning, setRedirectCode("temporal-redirect")},
		{nginxPrefix + "app-root", tuning, setAppRoot},
		{nginxPrefix + "from-to-www-redirect", tuning, func(s *settings, value string) (err error) {
			s.www, err = parseBool(value)
			return err
		}},
		{nginxPrefix + "force-ssl-redirect", tuning, forceRedirect},

		{nginxPrefix + "proxy-body-size", tuning, setKey("max-body")},
		{nginxPrefix + "limit-rps", restricting, setRate(time.Second)},
		{nginxPrefix + "limit-rpm", restricting, setRate(time.Minute)},
		{nginxPrefix + "limit-burst-multiplier", restricting, func(s *settings, value string) error {
			n, err := parseCount(value)
			s.route.RateBurst = burst(s.route.GetRateLimit(), n)
			return err
		}},
		{nginxPrefix + "proxy-read-timeout", tuning, setTimeout(0)},
		{nginxPrefix + "proxy-send-timeout", tuning, setTimeout(nginxTimeout)},
	}
}

// forceRedirect overrides ssl-redirect. CheckRestrictions rejects the annotation if a host still serves plain HTTP.
func forceRedirect(s *settings, value string) error {
	forced, err := parseBool(value)
	if forced && s.ingress.Annotations[ownPrefix+"redirect"] != "false" {
		s.route.NoRedirect = false
	}
	return err
}

func parseBool(value string) (bool, error) {
	b, err := strconv.ParseBool(value)
	if err != nil {
		return false, errors.New(`use "true" or "false"`)
	}
	return b, nil
}

func parseCount(value string) (uint32, error) {
	n, err := strconv.ParseUint(value, 10, 32)
	if err != nil {
		return 0, errors.New("use a whole number that is not negative")
	}
	return uint32(n), nil
}

// rejectVariables fails if a value has one of nginx's variables.
func rejectVariables(value string) error {
	if strings.Contains(value, "$") {
		return errors.New("the value has an nginx variable that is not supported: replace it with text")
	}
	return nil
}

// localName returns the name in a reference of the form [NAMESPACE/]NAME.
func (s *settings) localName(reference string) (string, error) {
	name := strings.TrimPrefix(reference, s.namespace+"/")
	if len(validation.IsDNS1123Subdomain(name)) > 0 {
		return "", fmt.Errorf("name an object in the namespace %s", s.namespace)
	}
	return name, nil
}

func setSnippet(s *settings, value string) error {
	request, response, ok := kubeaccess.SnippetHeaders(value)
	if !ok && value != "false" {
		return errors.New("use only more_set_headers, proxy_set_header and add_header, without variables; " +
			"a route replaces headers, so set cookies, links, Vary, caching and content policies with more_set_headers")
	}
	s.route.RequestHeaders, s.route.ResponseHeaders = request, response
	return nil
}

// withHeader replaces a header in a list. An empty value leaves the header to the backend.
func withHeader(lines []string, name, value string) []string {
	lines = slices.DeleteFunc(lines, func(line string) bool {
		other, _ := routeopt.Header(line)
		return strings.EqualFold(other, name)
	})
	if value == "" {
		return lines
	}
	return append(lines, name+": "+value)
}

func setRequestHeader(name string) func(*settings, string) error {
	return func(s *settings, value string) error {
		s.route.RequestHeaders = withHeader(s.route.GetRequestHeaders(), name, value)
		return rejectVariables(value)
	}
}

func setOrigins(s *settings, value string) error {
	if enabled, _ := parseBool(s.nginx("enable-cors")); enabled { // enableCORS reports an invalid value
		s.route.Cors = splitList(value)
	}
	return nil
}

func enableCORS(s *settings, value string) error {
	enabled, err := parseBool(value)
	if enabled && s.nginx("cors-allow-origin") == "" {
		s.route.Cors = []string{"*"}
	}
	return errors.Join(err, setCORSHeader("Allow-Methods")(s, nginxCORSMethods), setCORSHeader("Allow-Headers")(s, nginxCORSHeaders),
		setCORSHeader("Max-Age")(s, nginxCORSMaxAge), setCORSHeader("Allow-Credentials")(s, "true"))
}

func setCORSHeader(name string) func(*settings, string) error {
	return func(s *settings, value string) error {
		if len(s.route.GetCors()) == 0 {
			return nil
		}
		s.route.ResponseHeaders = withHeader(s.route.GetResponseHeaders(), "Access-Control-"+name, strings.Join(strings.Fields(value), " "))
		return rejectVariables(value)
	}
}

// setRate sets a rate limit. A route has only one, so the lower rate wins.
func setRate(period time.Duration) func(*settings, string) error {
	return func(s *settings, value string) error {
		n, err := parseCount(value)
		if perSecond := s.route.GetRateLimit(); n == 0 || perSecond > 0 && float64(perSecond) <= float64(n)/period.Seconds() {
			return err
		}
		s.route.RateBurst = burst(n, nginxBurstMultiplier)
		return flags.SetRouteKey(s.route, "rate-limit", value+"/"+period.String())
	}
}

func burst(rate, multiplier uint32) uint32 {
	return uint32(min(uint64(rate)*uint64(multiplier), math.MaxUint32))
}

// setTimeout sets the route's only timeout to the longest of nginx's. least applies if there is no earlier timeout.
func setTimeout(least time.Duration) func(*settings, string) error {
	return func(s *settings, value string) error {
		const longest = 30 * 24 * time.Hour
		seconds, err := parseCount(strings.TrimSuffix(value, "s"))
		if err != nil {
			return errors.New("use a number of seconds")
		}
		if d := time.Duration(seconds) * time.Second; d > 0 {
			s.route.Timeout = durationpb.New(min(max(d, cmp.Or(s.route.GetTimeout().AsDuration(), least)), longest))
		}
		return nil
	}
}
