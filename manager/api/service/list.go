package service

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/label"
	"github.com/muster/muster/proto/page"
	"github.com/muster/muster/raftstore/state"
)

// ListServices returns the matching services with their running task counts, a page at a time.
func (s *Server) ListServices(_ context.Context, r *controlpb.ListServicesRequest) (*controlpb.ListServicesResponse, error) {
	p, err := page.Of("services", r)
	if err := cmp.Or(err, id.Few("ids", r.GetIdPrefixes()), id.Few("names", r.GetNamePrefixes()), id.Few("labels", r.GetLabels())); err != nil {
		return nil, err
	}
	st := s.Store.State()
	// The ETag includes the state's time, to distinguish two clusters that are at the same index.
	resp := &controlpb.ListServicesResponse{StateEtag: fmt.Sprintf("%x-%x", st.Index, st.Time.UnixNano())}
	resp.Services, resp.NextPageToken = page.Cut(p, matching(st, r), (*clusterpb.Service).GetId, func(svc *clusterpb.Service) *controlpb.ServiceView {
		if r.GetShortHistory() {
			svc = withShortHistory(svc)
		}
		return s.View(st, svc)
	})
	return resp, nil
}

func matching(st *state.State, r *controlpb.ListServicesRequest) iter.Seq[*clusterpb.Service] {
	return func(yield func(*clusterpb.Service) bool) {
		for svc := range st.Services() {
			matches := hasPrefix(svc.GetId(), r.GetIdPrefixes()) && hasPrefix(svc.GetSpec().GetName(), r.GetNamePrefixes()) &&
				label.Match(svc.GetSpec().GetLabels(), r.GetLabels()...)
			if matches && !yield(svc) {
				return
			}
		}
	}
}

// hasPrefix reports whether s starts with one of the prefixes, or there are none.
func hasPrefix(s string, prefixes []string) bool {
	return len(prefixes) == 0 || slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(s, p) })
}

// withShortHistory returns a shallow copy of svc that has only its newest history record.
func withShortHistory(svc *clusterpb.Service) *clusterpb.Service {
	history := svc.GetHistory()
	if len(history) <= 1 {
		return svc
	}
	short := new(clusterpb.Service)
	for field, value := range svc.ProtoReflect().Range {
		short.ProtoReflect().Set(field, value)
	}
	short.History = history[len(history)-1:]
	return short
}
