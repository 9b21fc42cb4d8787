package executor

import (
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

// MergeHealth returns the health check that applies to a task. The parameter "own" is the check in the task's spec. For
// each field, the spec's check takes precedence over the image's check, and Docker's default applies if neither sets
// the field. The result is nil if there is no check or the test is NONE. Both arguments may be nil.
//
// If the spec's check sets test, http, tcp or grpc, it replaces the image's test but, as in Docker, inherits the
// image's timing.
func MergeHealth(own, image *clusterpb.HealthCheck) *clusterpb.HealthCheck {
	h := &clusterpb.HealthCheck{}
	if image != nil {
		h = proto.CloneOf(image)
		for _, d := range []**durationpb.Duration{&h.Interval, &h.Timeout, &h.StartPeriod, &h.StartInterval} {
			if (*d).AsDuration() < spec.MinHealthTime { // an image may contain invalid values
				*d = nil
			}
		}
	}
	if len(own.GetTest()) > 0 || spec.Checks(own) {
		h.Test, h.Http, h.Tcp, h.Grpc = own.GetTest(), own.GetHttp(), own.GetTcp(), own.GetGrpc()
		h.Https, h.Headers = own.GetHttps(), own.GetHeaders()
	}
	h.InitialDelay, h.AssumeHealthy = own.GetInitialDelay(), own.GetAssumeHealthy()
	if !spec.Checks(h) {
		return nil
	}
	override(&h.Interval, own.GetInterval(), spec.DefaultHealthInterval)
	override(&h.Timeout, own.GetTimeout(), spec.DefaultHealthTimeout)
	override(&h.StartPeriod, own.GetStartPeriod(), 0)
	override(&h.StartInterval, own.GetStartInterval(), spec.DefaultHealthStartInterval)
	if own.GetRetries() > 0 {
		h.Retries = own.GetRetries()
	}
	if h.GetRetries() == 0 {
		h.Retries = spec.DefaultHealthRetries
	}
	return h
}

// override replaces *d with the spec's value (the parameter "own"), unless that value is nil. If the result is not
// positive, it sets *d to fallback.
func override(d **durationpb.Duration, own *durationpb.Duration, fallback time.Duration) {
	if own != nil {
		*d = own
	}
	if (*d).AsDuration() <= 0 {
		*d = durationpb.New(fallback)
	}
}
