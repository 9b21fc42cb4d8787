package findings

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/finding/silence"
	"github.com/muster/muster/internal/task/listening"
	"github.com/muster/muster/manager/why/judge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/port"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

const (
	// refusalMemory is how long a refused client counts. It bridges the gaps between the clients of a quiet service.
	refusalMemory = 10 * time.Minute
	// slowStart is how long a server may take to open its first port before its refused clients are an error.
	slowStart = 2 * time.Minute
	// portTimeout keeps an unresponsive node from delaying the survey.
	portTimeout = time.Second
)

// refusal is the latest evidence that clients connect to closed ports of a service.
type refusal struct {
	at    time.Time
	ports []uint32
}

// closedPorts returns the ports on which no serving task of a service listens, and the task that has lacked them for
// the longest time. It returns no ports until that task has had the time to open them.
func closedPorts(st *state.State, serviceID string, now time.Time) (closed []uint32, oldest *clusterpb.Task) {
	for t := range st.TasksOf(serviceID) {
		if n, _ := st.Node(t.GetNodeId()); !lifecycle.TakesConnections(t, n) {
			continue
		}
		silent := pod.MainStatus(t.GetStatus()).GetSilentPorts()
		if oldest == nil {
			closed = silent
		}
		if closed = listening.Common(closed, silent); len(closed) == 0 {
			return nil, nil
		}
		if oldest == nil || closedSince(t).Before(closedSince(oldest)) {
			oldest = t
		}
	}
	if now.Sub(closedSince(oldest)) < listening.Grace {
		return nil, nil
	}
	return closed, oldest
}

// staysClosed reports whether all ports of a service are still closed, whether or not clients keep trying.
func staysClosed(st *state.State, serviceID string, now time.Time) bool {
	closed, t := closedPorts(st, serviceID, now)
	return len(closed) > 0 && len(listening.Silent(t)) > 0
}

func portNames(ports []uint32) (names []string) {
	for _, p := range ports {
		names = append(names, port.TCP(p).String())
	}
	return finding.Parts(names)
}

func closedSince(t *clusterpb.Task) time.Time {
	return cmp.Or(t.GetPortsChangedAt(), t.GetStatus().GetAppliedAt()).AsTime()
}

// measureRefusals queries one node for each service with closed ports, and returns the refusals by service ID.
func (s *Server) measureRefusals(ctx context.Context) map[string]refusal {
	if s.Proxies == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, portTimeout)
	defer cancel()
	st, known, found := s.state(), s.latestSurvey().refusals, make(map[string]refusal)
	var (
		calls sync.WaitGroup
		mu    sync.Mutex
	)
	for svc := range st.Services() {
		closed, t := closedPorts(st, svc.GetId(), time.Now())
		if len(closed) == 0 {
			continue
		}
		calls.Go(func() {
			n, _ := st.Node(t.GetNodeId())
			used := s.Proxies.UsedPorts(ctx, n, network.Addresses(t.GetAttachments()))
			latest := refusal{time.Now(), listening.Common(closed, used)}
			if len(latest.ports) == 0 {
				latest = known[svc.GetId()]
			}
			mu.Lock()
			defer mu.Unlock()
			found[svc.GetId()] = latest
		})
	}
	calls.Wait()
	return found
}

// withRefusals adds the services that refuse clients to the findings of the services. That is an error if all ports are
// closed. With other ports open, a client may have used one that opens briefly, as in passive FTP.
func (v *survey) withRefusals(st *state.State, found []*clusterpb.Finding, now time.Time) []*clusterpb.Finding {
	for _, id := range slices.Sorted(maps.Keys(v.refusals)) {
		closed, t := closedPorts(st, id, now)
		refused := listening.Common(closed, v.refusals[id].ports)
		if len(refused) == 0 || now.Sub(v.refusals[id].at) >= refusalMemory {
			continue
		}
		subject := &clusterpb.FindingSubject{Kind: clusterpb.FindingSubject_KIND_SERVICE, Id: id, Name: t.GetServiceName()}
		text := subject.GetName() + " accepts no connections on " + listening.Format(refused) + ", and clients are refused" + listening.Elsewhere(t)
		f := judge.NewFinding(subject, whypb.Cause_CAUSE_NOT_LISTENING, text)
		f.Affected = portNames(refused)
		mayBeStarting := !listening.Stopped(t) && lifecycle.Uptime(t, now) < slowStart
		finding.Rate(f, finding.Expected.If(mayBeStarting)|finding.StillWorks.If(len(listening.Silent(t)) == 0))
		isSilenced := silence.Active(state.Silences(st), now).Find(f) != nil
		competes := func(o *clusterpb.Finding) bool {
			return o.GetSubject().GetId() == id && (o.GetSilence() != nil) == isSilenced
		}
		switch i := slices.IndexFunc(found, competes); {
		case i < 0:
			found = append(found, f)
		case found[i].GetCode() == f.GetCode(): // its remedy may name a rollback
			found[i].Severity, found[i].Cause, found[i].Affected = f.GetSeverity(), f.GetCause(), f.GetAffected()
		case found[i].GetSeverity() < f.GetSeverity():
			found[i] = f
		}
	}
	return found
}
