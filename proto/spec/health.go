package spec

import (
	"cmp"
	"net"
	"net/url"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/port"
)

// MinHealthTime is the shortest interval or timeout of a health check, as in Docker. A smaller
// value in an image is treated as unset.
const MinHealthTime = time.Millisecond

// Readiness returns the readiness check of a container with its defaults filled in, or nil if it has none. The
// default times are shorter than for a health check, for two reasons. A failed readiness check causes no
// restart, and requests keep failing until the check detects the problem.
func Readiness(c *clusterpb.ContainerSpec) *clusterpb.HealthCheck {
	h := c.GetReadiness()
	if h == nil {
		return nil
	}
	orDefault := func(d *durationpb.Duration, unset time.Duration) *durationpb.Duration {
		return durationpb.New(cmp.Or(d.AsDuration(), unset))
	}
	return &clusterpb.HealthCheck{
		Test: h.GetTest(), Http: h.GetHttp(), Tcp: h.GetTcp(),
		Interval:      orDefault(h.GetInterval(), DefaultReadinessInterval),
		Timeout:       orDefault(h.GetTimeout(), DefaultReadinessTimeout),
		StartPeriod:   orDefault(h.GetStartPeriod(), DefaultReadinessStartPeriod),
		StartInterval: orDefault(h.GetStartInterval(), DefaultReadinessStartInterval),
		Retries:       cmp.Or(h.GetRetries(), DefaultHealthRetries),
	}
}

func validateReadiness(h *clusterpb.HealthCheck) error {
	if h != nil && !Checks(h) {
		return invalid("the readiness check has nothing to check: specify a command, http or tcp")
	}
	return validateCheck("readiness", h)
}

// validateCheck validates a health or readiness check. The first argument names the check in errors.
func validateCheck(what string, h *clusterpb.HealthCheck) error {
	if h == nil {
		return nil
	}
	for _, t := range []namedDuration{
		{"interval", h.GetInterval()},
		{"timeout", h.GetTimeout()},
		{"start period", h.GetStartPeriod()},
		{"start interval", h.GetStartInterval()},
	} {
		if d := t.AsDuration(); d != 0 && (d < MinHealthTime || d > longest) {
			return invalid("%s %s %s: use 0s, or 1ms to %gh", what, t.name, d, longest.Hours())
		}
	}
	kinds := 0
	for _, set := range []bool{len(h.GetTest()) > 0, h.GetHttp() != "", h.GetTcp() != 0} {
		if set {
			kinds++
		}
	}
	if kinds > 1 {
		return invalid("a service can have only one %s check: a command, http or tcp", what)
	}
	if h.GetTcp() > port.Max {
		return invalid("%s tcp port %d: use 1 to 65535", what, h.GetTcp())
	}
	if target := h.GetHttp(); target != "" {
		if _, err := HTTPCheckURL(target, ""); err != nil {
			return err
		}
	}
	return validateTest(what, h.GetTest())
}

func validateTest(what string, test []string) error {
	switch {
	case len(test) == 0 || test[0] == "NONE":
		return nil
	case test[0] != "CMD" && test[0] != "CMD-SHELL":
		return invalid("%s test %s: must start with NONE, CMD or CMD-SHELL", what, text.Quote(test[0]))
	case len(test) == 1 || test[1] == "":
		return invalid("%s test %s: must be followed by a command", what, test[0])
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
