package observe

import (
	"context"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/chart"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/api/samples"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/route/routestats"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	statspb "github.com/muster/muster/proto/stats/v1"
	"github.com/muster/muster/proto/usage"
	whypb "github.com/muster/muster/proto/why/v1"
)

// Stats draws the samples of a stack, a service, a route, a node or a task, with its deploys and findings. It also shows
// the current usage of each task.
var Stats = ui.Content{Template: Templates.Named("stats"), Load: loadStats, Refresh: ui.RefreshSlow, HasCharts: true}

const (
	// selectedPeriodWait is how long the first response waits for a period that the user has selected.
	selectedPeriodWait = 2 * time.Second
	// markRows is the number of marks that the page lists, and namedGaps the number of causes of gaps.
	markRows, namedGaps = 8, 5
)

type stats struct {
	ui.List[usageRow]
	Period period
	Axis   chart.Axis
	Charts []chart.Chart
	// Gaps names the causes of missing samples.
	Gaps string
	// Marks are the newest of MarkCount deploys and findings. Timeline is the path of the full list, if there is one.
	Marks     []timelineRow
	MarkCount int
	Timeline  string
	// Omissions explain why deploys and findings may be missing from the charts.
	Omissions []string

	Traffic  RouteTraffic
	Warnings []string
	// Waiting is set if some data was too slow for the first paint. The first live update adds it.
	Waiting bool
}

type usageRow struct {
	Task, Node                            ui.Link
	CPU, Throttled, Memory, Network, Disk string
	Latest                                *statspb.Sample
}

// statsSources is the data of a stats page.
type statsSources struct {
	history              samples.History
	marks                marks
	tasks                []*statspb.TaskStats
	historyErr, marksErr error
	taskErrs             []error
	// isLate is set if the first response could not wait for all of it.
	isLate bool
}

func loadStats(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	p, err := periodOf(r, "1h", time.Now())
	if err != nil {
		return nil, err
	}
	if s.Kind == whypb.Kind_KIND_TASK && !p.isRecent() {
		return nil, errtext.Invalidf("a task has only the samples of the last hour: use a range from 1m to 1h, or open the stats of its service")
	}
	p = p.withinRetention(time.Now())
	data := stats{Period: p}
	var traffic ui.Group
	if len(s.ServiceIDs) > 0 && s.Route == nil {
		traffic.Go(func() { data.Traffic = LoadRouteTraffic(ctx, r, routestats.DefaultWindow).of(s.ServiceIDs) })
	}
	from := loadStatsSources(ctx, r, s, p)
	traffic.Wait()
	if errdefs.IsInvalidArgument(from.historyErr) {
		return nil, from.historyErr
	}
	var rows []usageRow
	for _, t := range from.tasks {
		if !t.GetEnded() {
			rows = append(rows, usageRowOf(s, t))
		}
	}
	data.List, data.Charts, data.Axis = ui.Paginate(r, rows), from.charts(s, p), axisOf(p, from.marks.entries)
	data.Marks, data.MarkCount = ui.First(markRows, timelineRows(from.marks.entries)), len(from.marks.entries)
	data.Omissions = ui.First(namedGaps, from.marks.omissions)
	if slices.Contains(s.Tabs, "Timeline") {
		data.Timeline = s.Path + "/timeline" + p.Query()
	}
	data.Gaps = text.List(describeGaps(from.history), namedGaps)
	if data.Waiting = from.isLate; !data.Waiting {
		data.Warnings = from.warnings()
	}
	return data, nil
}

func loadStatsSources(ctx context.Context, r *ui.Request, s *ui.Subject, p period) (from statsSources) {
	ctx, cancel := statsContext(ctx, r)
	defer cancel()
	var calls ui.Group
	if s.Kind != whypb.Kind_KIND_TASK {
		calls.Go(func() { from.history, from.historyErr = loadHistory(ctx, r, s, p) })
	}
	calls.Go(func() { from.marks, from.marksErr = loadMarks(ctx, r, s, p) })
	calls.Go(func() { from.tasks, from.taskErrs = loadTaskStats(ctx, r, s, p) })
	calls.Wait()
	if s.Kind == whypb.Kind_KIND_NODE {
		from.marks.entries = deploysOn(from.history.OfKind(samples.Service), from.marks.entries)
	}
	deadline, _ := ctx.Deadline() // a call may fail just before ctx reports its expiry
	from.isLate = !r.Live && len(from.warnings()) > 0 && !time.Now().Before(deadline)
	return from
}

// statsContext limits the wait of the first response. A period in the URL gets its charts also without a live update.
func statsContext(ctx context.Context, r *ui.Request) (context.Context, context.CancelFunc) {
	switch {
	case r.Live:
		return context.WithCancel(ctx)
	case r.Param("range") != "" || r.Param("since") != "":
		return context.WithTimeout(ctx, selectedPeriodWait)
	}
	return r.UntilFirstPaint(ctx)
}

// loadTaskStats returns the samples of each task in a recent period, and otherwise only the latest ones.
func loadTaskStats(ctx context.Context, r *ui.Request, s *ui.Subject, p period) ([]*statspb.TaskStats, []error) {
	var hosts []*clusterpb.Node
	for _, t := range s.Tasks {
		if n := s.Nodes[t.GetNodeId()].GetNode(); n != nil && !slices.Contains(hosts, n) {
			hosts = append(hosts, n)
		}
	}
	request := &statspb.ListStatsRequest{ServiceIds: s.ServiceIDs, TaskIds: s.TaskIDs}
	if p.isRecent() {
		request.Ended, request.Window, request.Step = true, durationpb.New(p.length()), durationpb.New(p.length()/chart.RecentSteps)
	}
	tasks, errs := usage.Gather(ctx, statspb.NewStatsServiceClient(r.Conn), hosts, request)
	slices.SortStableFunc(tasks, usage.Compare)
	return tasks, errs
}

// charts returns the charts that have values. A task, and a period below an hour, use the finer samples of tasks.
func (from statsSources) charts(s *ui.Subject, p period) []chart.Chart {
	var traffic, compute, storage, transfers []chart.Chart
	if len(from.history.Series) > 0 {
		h := chart.History{History: from.history}
		traffic, compute, storage = h.Traffic(), h.Usage(), h.Storage()
	}
	if p.isRecent() {
		recent := chart.NewRecent(from.tasks, p.length(), p.End)
		if len(compute) > 0 { // the samples of tasks do not record gaps
			recent.Gaps = compute[0].Gaps
		}
		hasHistory := len(compute) > 0 && len(compute[0].Lines) > 0 // a new service has none in its first minute
		if p.length() < usage.Retention || !hasHistory {
			compute = recent.Usage()
		}
		transfers = recent.IO()
	}
	all := slices.Concat(traffic, compute, storage, transfers)
	if s.Kind == whypb.Kind_KIND_NODE {
		all = slices.Concat(compute, storage, traffic, transfers)
	}
	return slices.DeleteFunc(all, func(c chart.Chart) bool { return len(c.Lines) == 0 })
}

func (from statsSources) warnings() (lines []string) {
	if from.historyErr != nil {
		lines = append(lines, "the history is omitted: "+ui.Message(from.historyErr))
	}
	if from.marksErr != nil {
		lines = append(lines, "deploys and findings are not marked: "+ui.Message(from.marksErr))
	}
	for _, err := range from.taskErrs {
		lines = append(lines, ui.Message(err))
	}
	return lines
}

func usageRowOf(s *ui.Subject, t *statspb.TaskStats) usageRow {
	latest := usage.Latest(t)
	row := usageRow{
		Task: ui.Link{Text: usage.Name(t), Path: "/tasks/" + t.GetTaskId() + "/stats"}, Node: s.NodeLink(t.GetNodeId()),
		Memory: human.Memory(int64(latest.GetMemoryBytes())) + " / " + human.Memory(usage.MemoryLimit(t)), Latest: latest,
	}
	if all := t.GetSamples(); len(all) > 1 {
		rate, perSecond := usage.Between(all[len(all)-2], latest), chart.BytesPerSecond.Format
		row.CPU, row.Throttled = chart.Percent.Format(100*rate.Cores), chart.Percent.Format(100*rate.Throttled)
		row.Network, row.Disk = perSecond(rate.Received)+" / "+perSecond(rate.Sent), perSecond(rate.Read)+" / "+perSecond(rate.Written)
	}
	return row
}
