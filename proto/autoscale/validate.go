package autoscale

import (
	"cmp"
	"fmt"
	"math"
	"net/url"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/spec"
)

const (
	// maxDuration limits the interval and the windows, and thus the number of recommendations that
	// the leader stores.
	maxDuration = time.Hour
	// maxText limits a query and a server's URL, in bytes.
	maxText = 4096
)

// Validate returns InvalidArgument if a policy is invalid or cannot scale a service with that spec.
func Validate(p *clusterpb.AutoscalePolicy, s *clusterpb.ServiceSpec) error {
	if s.GetReplicated() == nil {
		return errtext.Invalidf("service %s is %s: only a replicated service can be autoscaled", s.GetName(), spec.Mode(s))
	}
	return cmp.Or(
		text.Check(p),
		validateMetric(p.GetMetric()),
		validateBounds(p),
		validateDuration("interval", p.GetInterval(), time.Second),
		validateDuration("up window", p.GetUpWindow(), 0),
		validateDuration("down window", p.GetDownWindow(), 0),
		validateCompatible(p, s),
	)
}

// ValidateChange rejects an update of an autoscaled service that changes the replica count
// (FailedPrecondition) or is incompatible with its policy (InvalidArgument).
func ValidateChange(svc *clusterpb.Service, next *clusterpb.ServiceSpec) error {
	p := Policy(svc)
	if p == nil {
		return nil
	}
	if spec.Replicas(next) != spec.Replicas(svc.GetSpec()) {
		return CheckScale(svc)
	}
	return validateCompatible(p, next)
}

// CheckScale returns FailedPrecondition for an autoscaled service, because the autoscaler's next
// decision would undo manual scaling.
func CheckScale(svc *clusterpb.Service) error {
	p := Policy(svc)
	if p == nil {
		return nil
	}
	return fmt.Errorf("service %s is autoscaled from %d to %d replicas: use \"service autoscale\" with --min and --max, or with --off: %w",
		svc.GetSpec().GetName(), p.GetMin(), p.GetMax(), errdefs.ErrFailedPrecondition)
}

func validateBounds(p *clusterpb.AutoscalePolicy) error {
	switch {
	case p.GetMax() == 0:
		return errtext.Invalidf("autoscale max 0: set --max to 1 or more")
	case p.GetMin() > p.GetMax():
		return errtext.Invalidf("autoscale min %d: must not be above max %d", p.GetMin(), p.GetMax())
	case len(Targets(p)) == 0 && (p.GetMin() != 0 || p.GetMax() != 1):
		return errtext.Invalidf("autoscale has no target: set --cpu, --memory, --connections or --metric; only --min 0 --max 1 needs none")
	}
	return nil
}

func validateDuration(field string, d *durationpb.Duration, least time.Duration) error {
	if d != nil && (d.AsDuration() < least || d.AsDuration() > maxDuration) {
		return errtext.Invalidf("autoscale %s %s: must be from %s to %s", field, d.AsDuration(), least, maxDuration)
	}
	return nil
}

func validateMetric(m *clusterpb.ExternalMetric) error {
	if m == nil {
		return nil
	}
	switch u, err := url.Parse(m.GetServer()); {
	case strings.TrimSpace(m.GetQuery()) == "" || len(m.GetQuery()) > maxText:
		return errtext.Invalidf("autoscale metric %s: set --metric to a PromQL query of at most %d bytes", text.Quote(m.GetQuery()), maxText)
	case err == nil && (u.User != nil || u.RawQuery != ""):
		return errtext.Invalidf("autoscale metric server: the URL must have no user, password or query, since it is shown with the service")
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || len(m.GetServer()) > maxText:
		return errtext.Invalidf("autoscale metric server %s: set --metric-server to a URL such as http://192.0.2.5:9090", text.Quote(m.GetServer()))
	case m.GetTarget() <= 0 || math.IsNaN(m.GetTarget()) || math.IsInf(m.GetTarget(), 0):
		return errtext.Invalidf("autoscale metric target %v: set --metric-target to the target value per replica, a number above 0", m.GetTarget())
	}
	return cmp.Or(text.CheckLine("autoscale metric", m.GetQuery()), text.CheckLine("autoscale metric server", m.GetServer()))
}

func validateCompatible(p *clusterpb.AutoscalePolicy, s *clusterpb.ServiceSpec) error {
	switch instead := network.Instead(s.GetTask()); {
	case p.GetMemoryPercent() > 0 && FullMemory(s.GetTask()) == 0:
		return errtext.Invalidf("autoscale memory %d%%: service %s needs --limit-memory or --reserve-memory as the base of the percentage", p.GetMemoryPercent(), s.GetName())
	case p.GetConnections() > 0 && instead != "":
		return errtext.Invalidf("autoscale connections %d: connections are not counted for tasks on network %s", p.GetConnections(), instead)
	case p.GetMin() == 0 && p.GetMetric() == nil && !hasStableAddress(s):
		return errtext.Invalidf("autoscale min 0: nothing would scale service %s up from zero: it needs a port published in mode ingress, a route, a network in endpoint mode vip, or --metric", s.GetName())
	}
	largest := proto.CloneOf(s)
	spec.SetReplicas(largest, p.GetMax())
	if err := spec.ValidateService(largest); err != nil {
		return fmt.Errorf("autoscale max %d: %w", p.GetMax(), err)
	}
	return nil
}
