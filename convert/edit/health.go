package edit

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/errtext"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

// checkFlags rejects conflicting flags of a check. The "off" parameter names the flag that disables the check.
func checkFlags(fs *pflag.FlagSet, check, off string) error {
	probes := []string{"cmd", "http", "tcp", "grpc"}
	for _, suffix := range append(probes, "interval", "timeout", "retries", "start-period", "start-interval") {
		if err := checkNotRemoved(fs, check+"-"+suffix, off); err != nil {
			return err
		}
	}
	if given := slices.DeleteFunc(probes, func(suffix string) bool { return !fs.Changed(check + "-" + suffix) }); len(given) > 1 {
		return errtext.Invalidf("--%[1]s-%[2]s and --%[1]s-%[3]s cannot be used together: a task has one %[1]s check", check, given[0], given[1])
	}
	return nil
}

// healthDuration is a health check duration. The minimum is one millisecond, and 0 selects the
// default.
var healthDuration = flags.Kind[*durationpb.Duration]{Name: "duration", Parse: func(text string) (*durationpb.Duration, error) {
	d, err := flags.Duration.Parse(text)
	if err == nil && d.AsDuration() > 0 && d.AsDuration() < time.Millisecond {
		return nil, errors.New("must be at least 1ms, or 0 for the default")
	}
	if err == nil && d.AsDuration() == 0 {
		return nil, nil //nolint:nilnil // the default
	}
	return d, err
}}

// health defines the health check.
func (e *Edits) health() {
	e.probeFlags("health", "healthy", "command line to run in the container as the health check", healthOf)
	e.toggle("no-healthcheck", "", "disable health checks, including the image's", func(s *Spec, on bool) {
		if on {
			container(s).Health = &clusterpb.HealthCheck{Test: []string{"NONE"}}
		} else if isNone(container(s).GetHealth()) {
			container(s).Health = nil
		}
	})
	duration := func(name, usage, defaultText string, set func(*clusterpb.HealthCheck, *durationpb.Duration)) {
		e.setDefault(scalarFlag(e, name, "", usage, healthDuration, func(s *Spec, d *durationpb.Duration) { set(healthOf(s), d) }), defaultText)
	}
	duration("health-interval", "time between health checks", "30s", func(h *clusterpb.HealthCheck, d *durationpb.Duration) { h.Interval = d })
	duration("health-timeout", "maximum time to allow one health check to run", "30s", func(h *clusterpb.HealthCheck, d *durationpb.Duration) { h.Timeout = d })
	duration("health-start-period", "start period during which failed checks do not count toward the retries", "0", func(h *clusterpb.HealthCheck, d *durationpb.Duration) { h.StartPeriod = d })
	duration("health-start-interval", "time between health checks in the start period", "5s", func(h *clusterpb.HealthCheck, d *durationpb.Duration) { h.StartInterval = d })
	e.setDefault(scalarFlag(e, "health-retries", "", "consecutive failures needed to report unhealthy", flags.Count,
		func(s *Spec, n uint32) { healthOf(s).Retries = n }), "3")
}

// readiness defines the readiness check.
func (e *Edits) readiness() {
	ownCheck{
		name: "readiness", passed: "ready", field: func(s *Spec) **clusterpb.HealthCheck { return &container(s).Readiness },
		cmd:                "command line to run in the container; while it fails, the task gets no new connections but is not replaced",
		startPeriod:        "start period during which a task that is not ready yet is checked more often",
		startInterval:      "time between readiness checks in the start period",
		interval:           "time between readiness checks",
		retries:            "consecutive failures needed to report not ready",
		defaultStartPeriod: spec.DefaultReadinessStartPeriod,
	}.define(e)
}

// startup defines the startup check. See spec.Startup for the meaning of its times.
func (e *Edits) startup() {
	ownCheck{
		name: "startup", passed: "a success", field: func(s *Spec) **clusterpb.HealthCheck { return &container(s).Startup },
		cmd:           "command line to run in the container; it must succeed once before the health and readiness checks begin",
		startPeriod:   "time to allow for the startup in addition to the retries",
		startInterval: "time between startup checks, if shorter than the interval",
		interval:      "time to allow for each retry of the startup check",
		retries:       "number of intervals after which a container that has not passed the check fails",
	}.define(e)
}

// ownCheck describes the flags of a check that inherits nothing from the image.
type ownCheck struct {
	name, passed       string
	field              func(*Spec) **clusterpb.HealthCheck
	defaultStartPeriod time.Duration
	// The remaining fields are help texts.
	cmd, interval, startPeriod, startInterval, retries string
}

func (c ownCheck) define(e *Edits) {
	of := func(s *Spec) *clusterpb.HealthCheck { return part(c.field(s)) }
	e.probeFlags(c.name, c.passed, c.cmd, of)
	removalFlag(e, "no-"+c.name+"-check", "remove the "+c.name+" check", c.field)
	duration := func(suffix, usage string, defaultValue time.Duration, set func(*Spec, *durationpb.Duration)) {
		e.setDefault(scalarFlag(e, c.name+"-"+suffix, "", usage, healthDuration, set), defaultValue.String())
	}
	duration("interval", c.interval, spec.DefaultReadinessInterval, func(s *Spec, d *durationpb.Duration) { of(s).Interval = d })
	duration("timeout", "maximum time to allow one "+c.name+" check to run", spec.DefaultReadinessTimeout,
		func(s *Spec, d *durationpb.Duration) { of(s).Timeout = d })
	duration("start-period", c.startPeriod, c.defaultStartPeriod, func(s *Spec, d *durationpb.Duration) { of(s).StartPeriod = d })
	duration("start-interval", c.startInterval, spec.DefaultReadinessStartInterval, func(s *Spec, d *durationpb.Duration) { of(s).StartInterval = d })
	e.setDefault(scalarFlag(e, c.name+"-retries", "", c.retries, flags.Count, func(s *Spec, n uint32) { of(s).Retries = n }), "3")
}

// probeFlags defines the flags that select a check's probe. They keep the check's timing settings. The "passed"
// parameter is the help's word for a successful result.
func (e *Edits) probeFlags(check, passed, cmdUsage string, of func(*Spec) *clusterpb.HealthCheck) {
	reset := func(s *Spec) *clusterpb.HealthCheck {
		h := of(s)
		h.Test, h.Http, h.Tcp, h.Grpc = nil, "", 0, ""
		return h
	}
	scalarFlag(e, check+"-cmd", "", cmdUsage, flags.ShellLine,
		func(s *Spec, line string) { reset(s).Test = []string{"CMD-SHELL", line} })
	scalarFlag(e, check+"-http", "", "check "+check+" with an HTTP request to PORT[/PATH]; a status below 400 is "+passed, flags.HTTPCheck,
		func(s *Spec, v string) { reset(s).Http = v })
	scalarFlag(e, check+"-tcp", "", "check "+check+" by connecting to a TCP port", flags.Port,
		func(s *Spec, port uint32) { reset(s).Tcp = port })
	scalarFlag(e, check+"-grpc", "", "check "+check+" with a gRPC health request to PORT[/SERVICE]; SERVING is "+passed, grpcCheck,
		func(s *Spec, v string) { reset(s).Grpc = v })
}

var grpcCheck = flags.Kind[string]{Name: "port/name", Parse: func(text string) (string, error) {
	port, _, _ := strings.Cut(text, "/")
	if _, err := flags.Port.Parse(port); err != nil {
		return "", errors.New("must be PORT[/SERVICE] such as 9000/shop.Cart")
	}
	return text, nil
}}

func isNone(h *clusterpb.HealthCheck) bool { return len(h.GetTest()) > 0 && h.GetTest()[0] == "NONE" }
