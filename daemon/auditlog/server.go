package auditlog

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/proto/audit"
	auditpb "github.com/muster/muster/proto/audit/v1"
)

const (
	// waitTimeout is how long a follow request waits for new records.
	waitTimeout = 10 * time.Second
	// maxReaders limits the calls that read files concurrently. On a hung disk, each such call blocks a thread
	// permanently.
	maxReaders = 16
)

// Server implements AuditService.
type Server struct {
	auditpb.UnimplementedAuditServiceServer

	Log *Log
	// Self is the id of this node.
	Self string
	// Managers returns the host names of the managers by their ids; nil on a worker.
	Managers func() map[string]string

	readers atomic.Int32
}

// ListAuditNodes returns the nodes whose logs a reader should request.
func (s *Server) ListAuditNodes(context.Context, *auditpb.ListAuditNodesRequest) (*auditpb.ListAuditNodesResponse, error) {
	r := &auditpb.ListAuditNodesResponse{Names: make(map[string]string), Alone: s.Managers == nil}
	if s.Managers != nil {
		r.Names = s.Managers()
	}
	r.Names[s.Self] = s.Log.node
	return r, nil
}

// ReadAudit returns a page of records. A request that has no cursor or that sets wait first flushes the log, so the
// response covers everything recorded before the call.
func (s *Server) ReadAudit(ctx context.Context, r *auditpb.ReadAuditRequest) (*auditpb.ReadAuditResponse, error) {
	filter, err := audit.ParseFilter(r.GetFilters())
	if err != nil {
		return nil, err
	}
	var backlog error
	if len(r.GetCursor()) == 0 || r.GetWait() {
		backlog = s.Log.flush(ctx)
	}
	for cursor, timeout := r.GetCursor(), time.After(waitTimeout); ; {
		_, _, changed := s.Log.progress()
		page, err := s.read(ctx, query{r, filter}, cursor)
		if err != nil {
			return nil, err
		}
		if backlog != nil {
			page.Warnings = append(page.Warnings, backlog.Error())
		}
		if !r.GetWait() || page.GetMore() || len(page.GetRecords())+len(page.GetWarnings()) > 0 {
			return page, nil
		}
		select {
		case <-changed:
			cursor = page.GetCursor()
		case <-timeout:
			return page, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (s *Server) read(ctx context.Context, q query, cursor map[string]*auditpb.Position) (*auditpb.ReadAuditResponse, error) {
	defer s.readers.Add(-1)
	if s.readers.Add(1) > maxReaders {
		return nil, fmt.Errorf("%d requests are already reading the audit log: %w", maxReaders, errdefs.ErrResourceExhausted)
	}
	return s.Log.read(ctx, q, cursor)
}
