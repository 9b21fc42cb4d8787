package spec

import (
	"cmp"
	"net"
	"net/url"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/port"
)

// MinHealthTime is the shortest interval or timeout of a health check, as in Docker. A smaller
// value in an image is treated as unset.
const MinHealthTime = time.Millisecond

// Readiness returns the readiness check of a container with its defaults filled in, or nil if it has none. The
// default times are shorter than for a health check, for two reasons. First, a failed readiness check causes no
// restart, so a false alarm is cheap. Second, requests keep failing until the check detects the problem.
func Readiness(c *clusterpb.ContainerSpec) *clusterpb.HealthCheck {
	h := c.GetReadiness()
	if h == nil {
		return nil
	}
	return withDefaults(h, DefaultReadinessStartPeriod)
}

// Startup returns the startup check of a container with its defaults filled in, or nil if it has none. The defaults are
// those of a readiness check, without a start period. In the result, N retries are converted to a start period of N
// intervals and a single retry. The check can then run more often than once per interval without failing any earlier.
func Startup(c *clusterpb.ContainerSpec) *clusterpb.HealthCheck {
	if c.GetStartup() == nil {
		return nil
	}
	h := withDefaults(c.GetStartup(), 0)
	allowed := min(Times(h.GetInterval().AsDuration(), h.GetRetries()), longest)
	h.StartPeriod, h.Retries = durationpb.New(h.GetStartPeriod().AsDuration()+allowed), 1
	return h
}

// withDefaults returns a copy of a readiness or startup check with its defaults filled in.
func withDefaults(h *clusterpb.HealthCheck, startPeriod time.Duration) *clusterpb.HealthCheck {
	orDefault := func(d *durationpb.Duration, unset time.Duration) *durationpb.Duration {
		return durationpb.New(cmp.Or(d.AsDuration(), unset))
	}
	h = proto.CloneOf(h)
	h.Interval = orDefault(h.GetInterval(), DefaultReadinessInterval)
	h.Timeout = orDefault(h.GetTimeout(), DefaultReadinessTimeout)
	h.StartPeriod = orDefault(h.GetStartPeriod(), startPeriod)
	h.StartInterval = orDefault(h.GetStartInterval(), DefaultReadinessStartInterval)
	h.Retries = cmp.Or(h.GetRetries(), DefaultHealthRetries)
	return h
}

// validateChecks validates the checks and hooks of a container.
func validateChecks(c *clusterpb.ContainerSpec) error {
	switch {
	case c.GetReadiness().GetAssumeHealthy() || c.GetStartup().GetAssumeHealthy():
		return invalid("only a health check can assume that the container is healthy")
	case max(c.GetHealth().GetSuccesses(), c.GetStartup().GetSuccesses()) > 1:
		return invalid("only a readiness check can require more than one success")
	}
	return cmp.Or(
		validateCheck("health", c.GetHealth()), validateOwnCheck("readiness", c.GetReadiness()), validateOwnCheck("startup", c.GetStartup()),
		validateHook("post-start", c.GetPostStart()), validateHook("pre-stop", c.GetPreStop()),
	)
}

// validateOwnCheck validates a check that inherits nothing from the image.
func validateOwnCheck(field string, h *clusterpb.HealthCheck) error {
	if h != nil && !Checks(h) {
		return invalid("the %s check has nothing to check: specify a command, http, tcp or grpc", field)
	}
	return validateCheck(field, h)
}

// validateCheck validates any kind of check, or the action of a hook. The first argument names the check in errors.
func validateCheck(field string, h *clusterpb.HealthCheck) error {
	if h == nil {
		return nil
	}
	for _, t := range []namedDuration{
		{"interval", h.GetInterval()},
		{"timeout", h.GetTimeout()},
		{"start period", h.GetStartPeriod()},
		{"start interval", h.GetStartInterval()},
		{"initial delay", h.GetInitialDelay()},
	} {
		if d := t.AsDuration(); d != 0 && (d < MinHealthTime || d > longest) {
			return invalid("%s %s %s: use 0s, or 1ms to %gh", field, t.name, d, longest.Hours())
		}
	}
	kinds := 0
	for _, set := range []bool{len(h.GetTest()) > 0, h.GetHttp() != "", h.GetTcp() != 0, h.GetGrpc() != ""} {
		if set {
			kinds++
		}
	}
	if kinds > 1 {
		return invalid("a container can have only one %s check: a command, http, tcp or grpc", field)
	}
	if h.GetTcp() > port.Max {
		return invalid("%s tcp port %d: use 1 to 65535", field, h.GetTcp())
	}
	if target := h.GetHttp(); target != "" {
		if _, err := HTTPCheckURL(target, ""); err != nil {
			return err
		}
	}
	if target := h.GetGrpc(); target != "" {
		number, _, _ := strings.Cut(target, "/")
		if n, err := strconv.ParseUint(number, 10, 16); err != nil || n == 0 {
			return invalid("%s grpc %s: use PORT[/SERVICE] such as 9000/shop.Cart", field, text.Quote(target))
		}
	}
	return cmp.Or(validateRequest(field, h), validateTest(field, h.GetTest()))
}

// headerLine matches an HTTP header whose name is a token (RFC 9110, 5.6.2).
var headerLine = lazyregexp.New("^[-!#$%&'*+.^_`|~0-9A-Za-z]+:")

// validateRequest validates the options of an HTTP or TCP check.
func validateRequest(field string, h *clusterpb.HealthCheck) error {
	if h.GetHttp() == "" && (h.GetHttps() || len(h.GetHeaders()) > 0) {
		return invalid("the %s check has https or headers, but is not an http check", field)
	}
	if host := h.GetHost(); host != "" && (net.ParseIP(host) == nil || h.GetHttp() == "" && h.GetTcp() == 0) {
		return invalid("%s host %s: use an IP address, in an http or tcp check", field, text.Quote(host))
	}
	for i, line := range h.GetHeaders() {
		if !headerLine.MatchString(line) {
			return invalid("%s header %d: use NAME: VALUE", field, i+1)
		}
	}
	return nil
}

func validateTest(field string, test []string) error {
	switch {
	case len(test) == 0 || test[0] == "NONE":
		return nil
	case test[0] != "CMD" && test[0] != "CMD-SHELL":
		return invalid("%s test %s: must start with NONE, CMD or CMD-SHELL", field, text.Quote(test[0]))
	case len(test) == 1 || test[1] == "":
		return invalid("%s test %s: must be followed by a command", field, test[0])
	}
	return nil
}

// HTTPCheckURL returns the URL on host for a task's HTTP check, PORT[/PATH]. It returns
// InvalidArgument for an invalid check.
func HTTPCheckURL(check, host string) (*url.URL, error) {
	number, path, _ := strings.Cut(check, "/")
	n, err := strconv.ParseUint(number, 10, 16)
	if err != nil || n == 0 || strings.ContainsAny(path, " \t") {
		return nil, invalid("health http %s: use PORT[/PATH] such as 8080/healthz", text.Quote(check))
	}
	u, err := url.Parse("http://" + net.JoinHostPort(host, strconv.FormatUint(n, 10)) + "/" + path)
	if err != nil {
		return nil, invalid("health http %s: use a URL path: %v", text.Quote(check), err)
	}
	return u, nil
}
