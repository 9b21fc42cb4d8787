package routetraffic

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/route/routestats"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
	"github.com/muster/muster/raftstore/state"
)

const (
	// readTimeout limits the read of a page on one node. tailTimeout is longer, because a filter may search the entire log.
	readTimeout, tailTimeout = 5 * time.Second, 20 * time.Second
	// pageEntries is about the number of entries that all nodes together return for a page.
	pageEntries = 10_000
)

// nodePage is the response of one node.
type nodePage = routestatspb.ReadAccessLogResponse

// ReadLogs sends a request to all nodes, each with its cursor, and merges the entries.
func (nodes *Nodes) ReadLogs(
	ctx context.Context, st *state.State, request *routestatspb.ReadAccessLogRequest, cursors map[string]*routestatspb.Cursor,
) *routestatspb.ReadRouteLogsResponse {
	var mu sync.Mutex
	resp, pages := &routestatspb.ReadRouteLogsResponse{ReadAt: timestamppb.Now(), Cursors: make(map[string]*routestatspb.Cursor)}, make(map[string]*nodePage)
	timeout := readTimeout
	if request.Tail != nil {
		timeout = tailTimeout
	}
	resp.Warnings = nodes.queryAll(ctx, st, timeout, func(ctx context.Context, n *clusterpb.Node, proxy routestatspb.ProxyServiceClient) error {
		own := proto.CloneOf(request)
		own.Cursor, own.Limit = cursors[n.GetId()], uint32(min(1+pageEntries/state.NodeCount(st), routestats.MaxEntries))
		page, err := proxy.ReadAccessLog(ctx, own)
		if err != nil {
			return err
		}
		// An entry of another service would bypass the caller's scope.
		page.Entries = slices.DeleteFunc(page.GetEntries(), func(e *routestatspb.AccessLogEntry) bool {
			_, isSelected := request.GetServices()[e.GetService()]
			isLate := request.GetUntil() != nil && e.GetAt().AsTime().After(request.GetUntil().AsTime()) // from an older node
			return len(request.GetServices()) > 0 && !isSelected || isLate
		})
		for _, e := range page.GetEntries() {
			e.NodeName = lifecycle.NodeName(n)
		}
		mu.Lock()
		defer mu.Unlock()
		if request.Tail != nil { // merge now, so that only one tail is in memory
			resp.Entries = append(resp.Entries, page.GetEntries()...)
			slices.SortStableFunc(resp.GetEntries(), compareEntries)
			resp.Entries = slices.Delete(resp.GetEntries(), 0, max(0, len(resp.GetEntries())-int(request.GetTail())))
			page.Entries = nil
		}
		pages[n.GetId()] = page
		return nil
	})
	maps.Copy(resp.GetCursors(), cursors)
	merge(resp, pages)
	return resp
}

func compareEntries(a, b *routestatspb.AccessLogEntry) int {
	return a.GetAt().AsTime().Compare(b.GetAt().AsTime())
}

// merge moves the entries of the nodes' pages to resp in the order of their times, and sets the cursors. It stops at the
// end of a page that has a continuation, because the next entry of that node may be the earliest.
func merge(resp *routestatspb.ReadRouteLogsResponse, pages map[string]*nodePage) {
	nodes := slices.Sorted(maps.Keys(pages))
	for _, id := range nodes {
		resp.Cursors[id] = pages[id].GetStart()
	}
	for {
		earliest := ""
		for _, id := range nodes {
			switch p := pages[id]; {
			case len(p.GetEntries()) == 0:
				resp.Cursors[id], resp.More = p.GetEnd(), resp.GetMore() || p.GetMore()
			case earliest == "" || compareEntries(p.GetEntries()[0], pages[earliest].GetEntries()[0]) < 0:
				earliest = id
			}
		}
		if earliest == "" || resp.GetMore() {
			return
		}
		p := pages[earliest]
		resp.Entries, resp.Cursors[earliest] = append(resp.Entries, p.GetEntries()[0]), p.GetEntries()[0].GetNext()
		p.Entries = p.GetEntries()[1:]
	}
}
