package admin

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/api/auditmerge"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/proto/audit"
	auditpb "github.com/muster/muster/proto/audit/v1"
)

// The audit pages do not update live, because a filter that matches few records makes every manager read its whole log.
var (
	auditLog    = ui.Content{Template: Templates.Named("audit"), Load: loadAudit}
	auditRecord = ui.Content{Template: Templates.Named("audit-record"), Load: loadRecord}
)

const (
	recordsPerPage = 50
	// maxTies limits how many records with the same timestamp can be reached by paging.
	maxTies = 1000
	// auditTimeout limits the wait for one manager. It leaves time to show the records of the other managers.
	auditTimeout = 15 * time.Second
)

type auditTable struct {
	Rows     []auditRow
	Warnings []string
	Results  []string
	Filtered bool
	// Newest and Older are the URLs of other pages, if they exist.
	Newest, Older string
}

// readAudit returns the last request.Tail records of all managers, newest first. It also returns the reasons why some
// records may be missing.
func readAudit(ctx context.Context, r *ui.Request, request *auditpb.ReadAuditRequest) (records []*auditpb.Record, warnings []string, _ error) {
	m := auditmerge.Merger{
		Client: auditpb.NewAuditServiceClient(r.Conn), Request: request, Timeout: auditTimeout,
		Warn: func(warning string) { warnings = append(warnings, warning) },
		Show: func(record *auditpb.Record) error {
			// Limit the record's size. Anyone with write access to a node's disk could have forged the record.
			audit.Bound(record)
			records = append(records, record)
			return nil
		},
	}
	err := m.Read(ctx)
	slices.Reverse(records)
	return records, warnings, err
}

// auditQuery reads the filter parameters. "q" contains additional KEY=VALUE filters.
func auditQuery(r *ui.Request) (q *auditpb.ReadAuditRequest, err error) {
	q = &auditpb.ReadAuditRequest{Filters: strings.Fields(r.Param("q"))}
	for _, key := range []string{"user", "object", "result"} {
		if value := strings.TrimSpace(r.Param(key)); value != "" {
			q.Filters = append(q.Filters, key+"="+value)
		}
	}
	if q.Since, err = ui.TimeParam(r, "since"); err != nil {
		return nil, err
	}
	if q.Until, err = ui.TimeParam(r, "until"); err != nil {
		return nil, err
	}
	if q.GetUntil() != nil && q.GetSince().AsTime().After(q.GetUntil().AsTime()) {
		return nil, errtext.Invalidf("since must not be later than until")
	}
	_, err = audit.ParseFilter(q.GetFilters())
	return q, err
}

// loadAudit loads one page. A page other than the first starts at the time "from", and omits the first "skip" records,
// which have that time and were on earlier pages. New records therefore do not shift the pages.
func loadAudit(ctx context.Context, r *ui.Request, _ *ui.Subject) (any, error) {
	t := auditTable{Results: audit.Results()}
	q, err := auditQuery(r)
	if err != nil {
		return t, err
	}
	t.Filtered = len(q.GetFilters()) > 0 || q.GetSince() != nil || q.GetUntil() != nil
	from, err := ui.TimeParam(r, "from")
	if err != nil {
		return t, err
	}
	skip, err := flags.Int(0, maxTies).Parse(cmp.Or(r.Param("skip"), "0"))
	if err != nil {
		return t, errtext.Invalidf("skip %.64q: %w", r.Param("skip"), err)
	}
	end := int(skip) + recordsPerPage
	q.Until, q.Tail = cmp.Or(from, q.GetUntil()), uint32(end+1)
	records, warnings, err := readAudit(ctx, r, q)
	if err != nil {
		return t, err
	}
	t.Warnings = warnings
	for _, record := range records[min(int(skip), len(records)):min(end, len(records))] {
		t.Rows = append(t.Rows, auditRowOf(record).abridged())
	}
	query := r.URL.Query()
	query.Del("from")
	query.Del("skip")
	if from != nil {
		t.Newest = "/audit?" + query.Encode()
	}
	if len(records) > end {
		t.Older = olderPage(query, records[:end])
	}
	return t, nil
}

// olderPage returns the URL of the page that follows the given records.
func olderPage(query url.Values, shown []*auditpb.Record) string {
	last := shown[len(shown)-1].GetTime().AsTime()
	ties := len(shown) - slices.IndexFunc(shown, func(r *auditpb.Record) bool { return r.GetTime().AsTime().Equal(last) })
	if ties > maxTies {
		last, ties = last.Add(-time.Nanosecond), 0
	}
	query.Set("from", last.Format(time.RFC3339Nano))
	query.Set("skip", strconv.Itoa(ties))
	return "/audit?" + query.Encode()
}

// loadRecord loads the record with the parameters "id" and "time". The API cannot look up a record by its ID.
func loadRecord(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	at, err := ui.TimeParam(r, "time")
	if err != nil {
		return nil, err
	}
	records, warnings, err := readAudit(ctx, r, &auditpb.ReadAuditRequest{Since: at, Until: at, Tail: maxTies})
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(records, func(record *auditpb.Record) bool { return record.GetId() == r.Param("id") })
	if i < 0 {
		reason := cmp.Or(strings.Join(warnings, "; "), "it may have been rotated out")
		return nil, fmt.Errorf("no audit record %.64q at that time (%s): %w", r.Param("id"), reason, errdefs.ErrNotFound)
	}
	row := auditRowOf(records[i])
	s.Status, s.Facts = row.Result, recordFacts(records[i])
	return row, nil
}
