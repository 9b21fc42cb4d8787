package samplecmd

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/internal/api/samples"
	"github.com/muster/muster/internal/route/routestats"
	samplespb "github.com/muster/muster/proto/samples/v1"
)

// none is shown in place of a value that was not measured. JSON has an empty string.
var none = render.Cell{Shown: "-"}

// section is the table of one kind of subject.
type section struct {
	kind samplespb.Kind
	// about describes the subject, and values has the measurements.
	about, values render.Table
	fill          func(*samplespb.Point) render.Row
}

func sections() []section {
	node := render.Column{Field: "Node", Header: "NODE"}
	return []section{
		{samples.Service, render.Table{{Field: "Name", Header: "SERVICE"}}, render.Table{
			{Field: "Tasks", Header: "TASKS"},
			{Field: "CPUPerc", Header: "CPU %"},
			{Field: "MemBytes", Header: "MEM USAGE"},
			{Field: "MemPeakBytes", Header: "TASK PEAK"},
			{Field: "MemLimitBytes", Header: "TASK LIMIT"},
			{Field: "DiskBytes", Header: "DISK"},
		}, serviceValues},
		{samples.Route, render.Table{{Field: "Name", Header: "ROUTE"}, {Field: "Service", Header: "SERVICE"}}, render.Table{
			{Field: "Requests", Header: "REQUESTS"},
			{Field: "Rate", Header: "RATE"},
			{Field: "ClientErrors", Header: "4XX"},
			{Field: "Errors", Header: "ERRORS"},
			{Field: "ErrorPerc", Header: "ERROR %"},
			{Field: "P50", Header: "P50"},
			{Field: "P95", Header: "P95"},
			{Field: "P99", Header: "P99"},
		}, routeValues},
		{samples.Disk, render.Table{{Field: "Name", Header: "DISK"}, node}, render.Table{
			{Field: "DiskBytes", Header: "USED"}, {Field: "CapacityBytes", Header: "SIZE"}, {Field: "DiskPerc", Header: "USE %"},
		}, diskValues},
		{samples.Volume, render.Table{{Field: "Name", Header: "VOLUME"}, node}, render.Table{{Field: "DiskBytes", Header: "SIZE"}}, volumeValues},
	}
}

func (s section) table() render.Table {
	return slices.Concat(s.about, render.Table{{Field: "From", Header: "FROM"}, {Field: "To", Header: "TO"}}, s.values, render.Table{{Field: "Note", Header: "NOTE"}})
}

// allColumns has the fields of --format, which prints all kinds of subjects together.
func allColumns() render.Table {
	all := render.Table{{Field: "Kind", Header: "KIND"}, {Field: "Name", Header: "NAME"}, {Field: "DiskBytes", Header: "DISK"}}
	for _, field := range []string{"Stack", "Host", "Path", "Removed", "Gap"} {
		all = append(all, render.Column{Field: field, Header: strings.ToUpper(field), Hidden: true})
	}
	for _, s := range sections() {
		for _, c := range s.table() {
			if !slices.ContainsFunc(all, func(other render.Column) bool { return other.Field == c.Field }) {
				all = append(all, c)
			}
		}
	}
	return all
}

// print prints a table for each kind of subject, or all lines in one format. It reports the gaps on standard error too.
func (o *Options) print(env *command.Env, h samples.History) error {
	defer warn(env, h.Gaps)
	var formatted []render.Row
	var separator string
	for _, s := range sections() {
		rows := s.rows(h, o.Step != nil)
		if o.Format != "" && o.Format != "table" {
			formatted = append(formatted, rows...)
		} else if len(rows) > 0 {
			fmt.Fprint(env.Out, separator)
			separator = "\n"
			if err := s.table().Write(env.Out, "", rows); err != nil {
				return err
			}
		}
	}
	if len(h.Series) == 0 {
		from, to := times(h.Start, h.End)
		fmt.Fprintf(env.Err, "No samples from %s to %s.\n", from.Shown, to.Shown)
	}
	if len(formatted) == 0 {
		return nil
	}
	return allColumns().Write(env.Out, o.Format, formatted)
}

// rows returns the lines of the section's subjects. The largest subject comes first.
func (s section) rows(h samples.History, eachStep bool) (rows []render.Row) {
	series, empty := h.OfKind(s.kind), make(render.Row)
	for _, c := range allColumns() {
		empty[c.Field] = none
	}
	sizes := make(map[*samplespb.Series]uint64, len(series))
	for _, one := range series {
		for _, p := range one.GetPoints() {
			sizes[one] = max(sizes[one], s.sizeOf(p))
		}
	}
	slices.SortStableFunc(series, func(a, b *samplespb.Series) int { return cmp.Compare(sizes[b], sizes[a]) })
	for _, one := range series {
		for _, l := range lines(h, one, eachStep) {
			row := maps.Clone(empty)
			maps.Copy(row, subjectFields(one.GetSubject()))
			if l.point != nil {
				maps.Copy(row, s.fill(l.point))
			}
			row["From"], row["To"] = times(h.At(l.from), h.At(l.to))
			row["Gap"], row["Note"] = l.missing != "", l.note()
			rows = append(rows, row)
		}
	}
	return rows
}

// sizeOf returns the value by which subjects are ordered. Routes and disks stay in the order of their names.
func (s section) sizeOf(p *samplespb.Point) uint64 {
	if s.kind == samples.Volume {
		return p.GetDiskBytes()
	}
	return p.GetMemoryBytes()
}

func (l line) note() string {
	switch {
	case l.point == nil && l.missing == "":
		return "no samples"
	case l.point == nil:
		return "gap (" + l.missing + ")"
	case l.missing != "":
		return "incomplete (" + l.missing + ")"
	}
	return ""
}

func subjectFields(s *samplespb.Subject) render.Row {
	row := render.Row{
		"Kind": strings.ToLower(strings.TrimPrefix(s.GetKind().String(), "KIND_")), "Name": render.Cell{Value: s.GetName(), Shown: samples.Name(s)},
		"Stack": s.GetStack(), "Node": s.GetNodeName(), "Removed": s.GetRemoved(),
	}
	if !samples.IsLocal(s) {
		row["Service"] = s.GetName()
	}
	if s.GetKind() == samples.Route {
		row["Host"], row["Path"] = s.GetHost(), samples.RoutePath(s)
		row["Name"] = render.Cell{Value: s.GetHost() + samples.RoutePath(s), Shown: samples.Name(s)}
	}
	return row
}

// times formats the ends of a time span. The second is shown without its date if that is the same.
func times(start, end time.Time) (from, to render.Cell) {
	const date, clock = "Jan 2 ", "15:04"
	start, end = start.Local(), end.Local()
	from = render.Cell{Value: start.UTC().Format(time.RFC3339), Shown: start.Format(date + clock)}
	to = render.Cell{Value: end.UTC().Format(time.RFC3339), Shown: strings.TrimPrefix(end.Format(date+clock), start.Format(date))}
	return from, to
}

func bytesCell(n uint64, format func(int64) string) render.Cell {
	return render.Cell{Value: strconv.FormatUint(n, 10), Shown: format(int64(n))}
}

func serviceValues(p *samplespb.Point) render.Row {
	row := render.Row{
		"Tasks": math.Round(10*float64(p.GetTasks())) / 10, "CPUPerc": fmt.Sprintf("%.2f%%", 100*p.GetCores()),
		"MemBytes": bytesCell(p.GetMemoryBytes(), human.Memory), "MemPeakBytes": bytesCell(p.GetPeakMemoryBytes(), human.Memory),
	}
	if p.GetMemoryLimitBytes() > 0 {
		row["MemLimitBytes"] = bytesCell(p.GetMemoryLimitBytes(), human.Memory)
	}
	if p.GetDiskBytes() > 0 {
		row["DiskBytes"] = bytesCell(p.GetDiskBytes(), human.Size)
	}
	return row
}

func routeValues(p *samplespb.Point) render.Row {
	sum := routestats.Summarize(p.GetRequests())
	return render.Row{
		"Requests": sum.Requests, "Rate": sum.Rate, "ClientErrors": sum.ClientErrors, "Errors": sum.Errors, "ErrorPerc": sum.ErrorPercent,
		"P50": sum.P50, "P95": sum.P95, "P99": sum.P99,
	}
}

func volumeValues(p *samplespb.Point) render.Row {
	return render.Row{"DiskBytes": bytesCell(p.GetDiskBytes(), human.Size)}
}

func diskValues(p *samplespb.Point) render.Row {
	return render.Row{
		"DiskBytes": bytesCell(p.GetDiskBytes(), human.Size), "CapacityBytes": bytesCell(p.GetCapacityBytes(), human.Size),
		"DiskPerc": fmt.Sprintf("%.1f%%", 100*float64(p.GetDiskBytes())/float64(max(p.GetCapacityBytes(), 1))),
	}
}
