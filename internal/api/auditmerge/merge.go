// Package auditmerge reads the audit logs of all managers as one log. It needs no quorum.
package auditmerge

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/audit"
	auditpb "github.com/muster/muster/proto/audit/v1"
	"github.com/muster/muster/proto/call"
)

// dedupWindow is the minimum size of the deduplication window, in records.
const dedupWindow = 200_000

// Merger merges several audit logs and removes duplicate records. All exported fields are required.
type Merger struct {
	Client  auditpb.AuditServiceClient
	Request *auditpb.ReadAuditRequest
	// Timeout limits one request, because a node with a hung disk still responds to pings.
	Timeout time.Duration
	// Show receives the records, oldest first. An error stops the merger. The records are not sanitized; see
	// [audit.Bound].
	Show func(*auditpb.Record) error
	// Warn receives the reasons why records may be missing.
	Warn func(string)

	sources      []*source
	seen, former map[string]bool // record IDs in the current and the previous dedup window
}

// source is the log of one node.
type source struct {
	id, name string
	timeout  time.Duration
	request  *auditpb.ReadAuditRequest // request for the next page
	page     *auditpb.ReadAuditResponse
	err      error // error from the last request
}

func (m *Merger) newSource(nodeID, name string) *source {
	return &source{id: nodeID, name: text.Printable(name), timeout: m.Timeout, request: proto.CloneOf(m.Request)}
}

// fetch replaces the current page with the next page.
func (s *source) fetch(ctx context.Context, client auditpb.AuditServiceClient) {
	ctx, cancel := context.WithTimeout(call.To(ctx, s.id), s.timeout)
	defer cancel()
	switch s.page, s.err = client.ReadAudit(ctx, s.request); {
	case s.err == nil:
		s.request.Cursor = s.page.GetCursor()
	case errdefs.IsDeadlineExceeded(s.err):
		s.err = fmt.Errorf("no response within %s: %w", s.timeout, errdefs.ErrUnavailable)
	case call.IsUnknownMethod(s.err):
		s.err = fmt.Errorf("its muster version has no audit log: %w", errdefs.ErrNotImplemented)
	}
}

// warnings returns the user-facing warnings from the last request.
func (s *source) warnings() (all []string) {
	if s.err != nil {
		return []string{fmt.Sprintf("the audit log of %s is omitted: %s", s.name, errtext.Line(s.err))}
	}
	for _, w := range s.page.GetWarnings() {
		all = append(all, fmt.Sprintf("the audit log of %s: %s", s.name, text.Printable(w)))
	}
	return all
}

func (m *Merger) nodes(ctx context.Context) (*auditpb.ListAuditNodesResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, m.Timeout)
	defer cancel()
	return m.Client.ListAuditNodes(ctx, new(auditpb.ListAuditNodesRequest))
}

// Read shows the existing records in time order. It fails if no log can be read.
func (m *Merger) Read(ctx context.Context) error {
	nodes, err := m.nodes(ctx)
	if err != nil {
		return err
	}
	if nodes.GetAlone() {
		m.Warn("this node is not a manager and shows only the requests that it received: run the command on a manager for the whole cluster")
	}
	var first sync.WaitGroup // concurrent, so per-node timeouts do not add up
	for _, nodeID := range slices.Sorted(maps.Keys(nodes.GetNames())) {
		s := m.newSource(nodeID, nodes.GetNames()[nodeID])
		m.sources = append(m.sources, s)
		first.Go(func() { s.fetch(ctx, m.Client) })
	}
	first.Wait()
	if len(m.sources) > 0 && !slices.ContainsFunc(m.sources, func(s *source) bool { return s.err == nil }) {
		return fmt.Errorf("read the audit log of %s: %w", m.sources[0].name, m.sources[0].err)
	}
	slices.SortStableFunc(m.sources, func(a, b *source) int { return cmp.Compare(a.name, b.name) })
	for _, s := range m.sources {
		m.reportWarnings(s)
	}
	if n := int(m.Request.GetTail()); n > 0 {
		return m.showLast(ctx, n)
	}
	return m.each(ctx, m.Show)
}

func (m *Merger) reportWarnings(s *source) {
	for _, w := range s.warnings() {
		m.Warn(w)
	}
}

// showLast shows the last n merged records. The nodes may send more than n records in total: a node's log can consist
// of several file series, and the node sends the last n records of each series.
func (m *Merger) showLast(ctx context.Context, n int) error {
	var last []*auditpb.Record
	err := m.each(ctx, func(r *auditpb.Record) error {
		last = append(last[max(0, len(last)+1-n):], r)
		return nil
	})
	for i := 0; err == nil && i < len(last); i++ {
		err = m.Show(last[i])
	}
	return err
}

// each calls f for every record until all sources are exhausted.
func (m *Merger) each(ctx context.Context, f func(*auditpb.Record) error) error {
	for {
		var next *auditpb.ReadAuditResponse
		for _, s := range m.sources {
			for len(s.page.GetRecords()) == 0 && s.page.GetMore() {
				if s.fetch(ctx, m.Client); ctx.Err() != nil {
					return ctx.Err()
				}
				m.reportWarnings(s)
			}
			if records := s.page.GetRecords(); len(records) > 0 && (next == nil || audit.Compare(records[0], next.GetRecords()[0]) < 0) {
				next = s.page
			}
		}
		if next == nil {
			return nil
		}
		r := next.GetRecords()[0]
		if next.Records = next.GetRecords()[1:]; m.isNew(r) {
			if err := f(r); err != nil {
				return err
			}
		}
	}
}

// isNew reports whether r has not been seen before.
func (m *Merger) isNew(r *auditpb.Record) bool {
	if m.seen[r.GetId()] || m.former[r.GetId()] {
		return false
	}
	if m.seen == nil || len(m.seen) >= dedupWindow {
		m.seen, m.former = make(map[string]bool), m.seen
	}
	m.seen[r.GetId()] = true
	return true
}
