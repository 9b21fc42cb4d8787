package node

import (
	"context"
	"math"
	"strconv"
	"time"

	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	statspb "github.com/muster/muster/proto/stats/v1"
	"github.com/muster/muster/proto/usage"
)

// usageTimeout is how long a slow node may delay a live update.
const usageTimeout = time.Second

// firstPaintNodes limits the usage queries before a page's first paint. If the page has more nodes than this, the first
// live update loads their usage instead.
const firstPaintNodes = 16

// Resources holds the CPU and memory of one or more nodes.
type Resources struct{ CPU, Memory Resource }

// Resource holds the amounts of one resource, in cores or bytes. The template "gauges" renders it.
type Resource struct {
	Used, Reserved, Capacity float64
	// Measured is false if Used is unknown. Pending is set if the usage has not been requested yet.
	Measured, Pending bool

	format func(float64) string
}

// Format formats an amount of the resource.
func (r Resource) Format(amount float64) string { return r.format(amount) }

// Percent returns an amount as a whole percentage of the capacity.
func (r Resource) Percent(amount float64) int {
	if r.Capacity == 0 {
		return 0
	}
	return int(math.Round(100 * amount / r.Capacity))
}

func (r *Resource) add(other Resource) {
	r.Used, r.Reserved, r.Capacity = r.Used+other.Used, r.Reserved+other.Reserved, r.Capacity+other.Capacity
	r.Measured, r.Pending = r.Measured || other.Measured, r.Pending || other.Pending
}

func capacityOf(has *clusterpb.Resources) Resources {
	cores := func(n float64) string { return strconv.FormatFloat(math.Round(100*n)/100, 'f', -1, 64) }
	memory := func(n float64) string { return human.Memory(int64(n)) }
	return Resources{
		CPU:    Resource{Capacity: float64(has.GetNanoCpus()) / 1e9, format: cores},
		Memory: Resource{Capacity: float64(has.GetMemoryBytes()), format: memory},
	}
}

// Total is the sum of the resources of the nodes that are not down. The template "capacity" renders it.
type Total struct {
	Resources
	// Nodes counts those nodes, and Measured counts the ones that have reported their usage.
	Nodes, Measured int
	// Scoped is set if usage and reservations cover only the services that the user may read.
	Scoped bool
}

// TotalOf sums the resources of rows. [AddLoad] must have been called.
func TotalOf(r *ui.Request, rows []Row) Total {
	total := Total{Resources: capacityOf(nil), Scoped: isScoped(r)}
	for _, row := range rows {
		if lifecycle.Down(row.View.GetNode()) {
			continue
		}
		total.CPU.add(row.CPU)
		total.Memory.add(row.Memory)
		if total.Nodes++; row.CPU.Measured {
			total.Measured++
		}
	}
	return total
}

func isScoped(r *ui.Request) bool {
	return r.User != nil && !access.AllowsAll(r.User, access.ReadService)
}

// AddLoad adds two figures to each node's row: its usage, and the reservations of the tasks that listTasks returns.
// Both figures cover only the tasks that the user may read, because the cluster omits other tasks.
func AddLoad(ctx context.Context, r *ui.Request, rows []Row, listTasks func() ([]*clusterpb.Task, error)) error {
	var tasks []*clusterpb.Task
	var err error
	var listing ui.Group
	listing.Go(func() { tasks, err = listTasks() })
	addUsage(ctx, r, rows)
	listing.Wait()
	byNode := make(map[string][]*clusterpb.Task)
	for _, t := range tasks {
		byNode[t.GetNodeId()] = append(byNode[t.GetNodeId()], t)
	}
	for i, row := range rows {
		rows[i].setTasks(byNode[row.View.GetNode().GetId()])
	}
	return err
}

// addUsage adds the usage of the nodes that respond in time. A live page queries each node once per sampling period, no
// matter how often events reload the page.
func addUsage(ctx context.Context, r *ui.Request, rows []Row) {
	if !r.Live && len(rows) > firstPaintNodes {
		for i, row := range rows {
			pending := !lifecycle.Down(row.View.GetNode())
			rows[i].CPU.Pending, rows[i].Memory.Pending = pending, pending
		}
		return
	}
	ctx, cancel := r.UntilFirstPaint(ctx)
	defer cancel()
	all := make([]ui.Usage, len(rows))
	var queries ui.Group
	for i, row := range rows {
		n := row.View.GetNode()
		if all[i] = r.Usage[n.GetId()]; lifecycle.Down(n) || time.Since(all[i].At) >= usage.Period {
			queries.Go(func() { all[i] = measure(ctx, r, n) })
		}
	}
	queries.Wait()
	r.Usage = make(map[string]ui.Usage, len(rows))
	for i, u := range all {
		row := &rows[i]
		r.Usage[row.View.GetNode().GetId()] = u
		row.CPU.Used, row.Memory.Used, row.CPU.Measured, row.Memory.Measured = u.Cores, u.MemoryBytes, u.Known, u.Known
	}
}

func measure(ctx context.Context, r *ui.Request, n *clusterpb.Node) ui.Usage {
	ctx, cancel := context.WithTimeout(ctx, usageTimeout)
	defer cancel()
	tasks, failures := usage.Gather(ctx, statspb.NewStatsServiceClient(r.Conn), []*clusterpb.Node{n}, &statspb.ListStatsRequest{})
	u := ui.Usage{Known: len(failures) == 0, At: time.Now()}
	for _, t := range tasks {
		rate, _ := usage.Mean(t) // 0 until the task has a second sample
		u.Cores += rate.Cores
		u.MemoryBytes += float64(usage.Latest(t).GetMemoryBytes())
	}
	return u
}
