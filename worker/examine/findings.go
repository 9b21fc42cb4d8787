package examine

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"syscall"

	"github.com/muster/muster/ingress"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/worker/trouble"
)

// Diagnose returns the differences between the kernel and its desired state, and all other problems
// of the node. Unlike Examine, it has no timeout.
func (s *Server) Diagnose(ctx context.Context) (differences []string, findings []*whypb.Finding, err error) {
	if differences, err = persistentDifferences(ctx, s.Plane.Diff); err != nil {
		return nil, nil, err
	}
	return differences, withFailures(s.Failures(), s.network(ctx)), nil
}

// network probes the data plane and the resolver.
func (s *Server) network(ctx context.Context) (findings []*whypb.Finding) {
	for _, f := range s.Plane.Probe(ctx) {
		findings = append(findings, &whypb.Finding{Cause: causeOfFault(f.Fault), Text: f.Text, PeerId: f.NodeID, Ports: f.Ports, Commands: f.Commands})
	}
	if s.Names != nil {
		for _, line := range s.Names.Probe(ctx) {
			findings = append(findings, &whypb.Finding{Cause: whypb.Cause_CAUSE_NETWORK_FAULT, Text: line})
		}
	}
	return findings
}

// withFailures lists the node's failing checks before the probe findings, without duplicates.
func withFailures(failures []trouble.Failure, probed []*whypb.Finding) (all []*whypb.Finding) {
	for _, f := range failures {
		// If a probe covers the same fault, prefer the probe's result. The check's result may be a minute old.
		if _, covered := errors.AsType[*ingress.Finding](f.Err); !covered {
			all = append(all, &whypb.Finding{Cause: causeOfFailure(f), Text: f.String()})
		}
	}
	for _, f := range probed {
		if !slices.ContainsFunc(all, func(known *whypb.Finding) bool { return strings.HasSuffix(known.GetText(), f.GetText()) }) {
			all = append(all, f)
		}
	}
	return all
}

func causeOfFailure(f trouble.Failure) whypb.Cause {
	switch {
	case f.Warning:
		return cmp.Or(f.Cause, whypb.Cause_CAUSE_NODE_WARNING)
	case errors.Is(f.Err, syscall.ENOSPC), errors.Is(f.Err, syscall.EDQUOT):
		return whypb.Cause_CAUSE_DISK_FULL
	}
	return cmp.Or(f.Cause, whypb.Cause_CAUSE_NODE_UNWELL)
}

func causeOfFault(f ingress.Fault) whypb.Cause {
	switch f {
	case ingress.TunnelSilent:
		return whypb.Cause_CAUSE_TUNNEL_CLOSED
	case ingress.PathNarrow:
		return whypb.Cause_CAUSE_MTU_TOO_LARGE
	case ingress.ForwardDropped:
		return whypb.Cause_CAUSE_FORWARD_DROP
	case ingress.PortShadowed:
		return whypb.Cause_CAUSE_PORT_TAKEN
	case ingress.OtherFault:
	}
	return whypb.Cause_CAUSE_NETWORK_FAULT
}
