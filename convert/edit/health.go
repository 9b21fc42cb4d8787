package edit

import (
	"errors"
	"slices"
	"time"

	"github.com/spf13/pflag"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/errtext"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

// checkFlags rejects conflicting flags of a health or readiness check. The "off" parameter names the flag that
// disables the check.
func checkFlags(fs *pflag.FlagSet, check, off string) error {
	given := func(suffixes ...string) []string {
		return slices.DeleteFunc(suffixes, func(suffix string) bool { return !fs.Changed(check + "-" + suffix) })
	}
	all := given("cmd", "http", "tcp", "interval", "timeout", "retries", "start-period", "start-interval")
	if len(all) > 0 && fs.Changed(off) && fs.Lookup(off).Value.String() != "false" {
		return errtext.Invalidf("--%s and --%s-%s cannot be used together", off, check, all[0])
	}
	if len(given("cmd", "http", "tcp")) > 1 {
		return errtext.Invalidf("--%[1]s-cmd, --%[1]s-http and --%[1]s-tcp cannot be used together: a task has one %[1]s check", check)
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
	scalarFlag(e, "health-cmd", "", "command line to run in the container as the health check", flags.ShellLine, func(s *Spec, line string) {
		setCheck(healthOf(s), []string{"CMD-SHELL", line}, "", 0)
	})
	scalarFlag(e, "health-http", "", "check health with an HTTP request to PORT[/PATH]; a status below 400 is healthy", flags.HTTPCheck, func(s *Spec, v string) {
		setCheck(healthOf(s), nil, v, 0)
	})
	scalarFlag(e, "health-tcp", "", "check health by connecting to a TCP port", flags.Port, func(s *Spec, port uint32) {
		setCheck(healthOf(s), nil, "", port)
	})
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
func readiness(e *Edits) {
	of := func(s *Spec) *clusterpb.HealthCheck { return part(&container(s).Readiness) }
	scalarFlag(e, "readiness-cmd", "", "command line to run in the container; while it fails, the task gets no new connections but is not replaced", flags.ShellLine,
		func(s *Spec, line string) { setCheck(of(s), []string{"CMD-SHELL", line}, "", 0) })
	scalarFlag(e, "readiness-http", "", "check readiness with an HTTP request to PORT[/PATH]; a status below 400 is ready", flags.HTTPCheck,
		func(s *Spec, v string) { setCheck(of(s), nil, v, 0) })
	scalarFlag(e, "readiness-tcp", "", "check readiness by connecting to a TCP port", flags.Port,
		func(s *Spec, port uint32) { setCheck(of(s), nil, "", port) })
	if e.update {
		e.toggle("no-readiness-check", "", "remove the readiness check", func(s *Spec, on bool) {
			if on {
				container(s).Readiness = nil
			}
		})
	}
	duration := func(name, usage string, defaultValue time.Duration, set func(*Spec, *durationpb.Duration)) {
		e.setDefault(scalarFlag(e, name, "", usage, healthDuration, set), defaultValue.String())
	}
	duration("readiness-interval", "time between readiness checks", spec.DefaultReadinessInterval,
		func(s *Spec, d *durationpb.Duration) { of(s).Interval = d })
	duration("readiness-timeout", "maximum time to allow one readiness check to run", spec.DefaultReadinessTimeout,
		func(s *Spec, d *durationpb.Duration) { of(s).Timeout = d })
	duration("readiness-start-period", "start period during which a task that is not ready yet is checked more often", spec.DefaultReadinessStartPeriod,
		func(s *Spec, d *durationpb.Duration) { of(s).StartPeriod = d })
	duration("readiness-start-interval", "time between readiness checks in the start period", spec.DefaultReadinessStartInterval,
		func(s *Spec, d *durationpb.Duration) { of(s).StartInterval = d })
	e.setDefault(scalarFlag(e, "readiness-retries", "", "consecutive failures needed to report not ready", flags.Count,
		func(s *Spec, n uint32) { of(s).Retries = n }), "3")
}

// setCheck selects the check's probe and keeps its timing settings.
func setCheck(h *clusterpb.HealthCheck, test []string, http string, tcp uint32) {
	h.Test, h.Http, h.Tcp = test, http, tcp
}

func isNone(h *clusterpb.HealthCheck) bool { return len(h.GetTest()) > 0 && h.GetTest()[0] == "NONE" }
