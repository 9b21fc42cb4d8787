package stats

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/convert/human"
	statspb "github.com/muster/muster/proto/stats/v1"
	"github.com/muster/muster/proto/usage"
)

// unknown is shown for a rate without a measurement, as in Docker.
const unknown = "--"

var (
	// currentTable has the fields of "docker stats", and more.
	currentTable = taskTable("NET I/O", "BLOCK I/O")
	historyTable = slices.Insert(taskTable("NET I/O PER S", "BLOCK I/O PER S"), 0, render.Column{Field: "Time", Header: "TIME"})
)

func taskTable(network, block string) render.Table {
	return render.Table{
		{Field: "ID", Header: "ID"},
		{Field: "Container", Header: "CONTAINER", Hidden: true},
		{Field: "Name", Header: "NAME"},
		{Field: "Service", Header: "SERVICE", Hidden: true},
		{Field: "Node", Header: "NODE"},
		{Field: "CPUPerc", Header: "CPU %"},
		{Field: "MemUsage", Header: "MEM USAGE / LIMIT"},
		{Field: "MemPerc", Header: "MEM %"},
		{Field: "NetIO", Header: network},
		{Field: "BlockIO", Header: block},
		{Field: "PIDs", Header: "PIDS"},
		{Field: "Throttled", Header: "THROTTLED"},
		{Field: "OOMKills", Header: "OOM"},
	}
}

// currentRows returns a row for each task, with its traffic since it started.
func currentRows(tasks []*statspb.TaskStats, noTrunc bool) (rows []render.Row) {
	for _, t := range tasks {
		s := usage.Latest(t)
		rate, known := usage.Mean(t)
		row := taskRow(t, s, rate, noTrunc)
		if !known || t.GetEnded() {
			row["CPUPerc"], row["Throttled"] = unknown, unknown
		}
		row["NetIO"], row["BlockIO"] = inOut(s.GetReceivedBytes(), s.GetSentBytes()), inOut(s.GetReadBytes(), s.GetWrittenBytes())
		rows = append(rows, row)
	}
	return rows
}

// historyRows returns a row for each interval between consecutive samples of a task.
func historyRows(tasks []*statspb.TaskStats, noTrunc bool) (rows []render.Row) {
	for _, t := range tasks {
		samples := t.GetSamples()
		for i := 1; i < len(samples); i++ {
			rate, at := usage.Between(samples[i-1], samples[i]), samples[i].GetAt().AsTime()
			row := taskRow(t, samples[i], rate, noTrunc)
			row["Time"] = render.Cell{Value: at.Format(time.RFC3339), Shown: at.Local().Format(time.TimeOnly)}
			row["NetIO"], row["BlockIO"] = inOut(rate.Received, rate.Sent), inOut(rate.Read, rate.Written)
			rows = append(rows, row)
		}
	}
	return rows
}

func taskRow(t *statspb.TaskStats, s *statspb.Sample, rate usage.Rate, noTrunc bool) render.Row {
	id, memory, limit := human.ID(t.GetTaskId(), noTrunc), int64(s.GetMemoryBytes()), usage.MemoryLimit(t)
	return render.Row{
		"ID": id, "Container": id, "Name": usage.Name(t), "Service": t.GetServiceName(), "Node": t.GetNodeName(),
		"CPUPerc": percent(rate.Cores), "Throttled": percent(rate.Throttled),
		"MemUsage": human.Memory(memory) + " / " + human.Memory(limit), "MemPerc": percent(float64(memory) / float64(max(limit, 1))),
		"PIDs": s.GetPids(), "OOMKills": s.GetOomKills(),
	}
}

func percent(share float64) string { return fmt.Sprintf("%.2f%%", 100*share) }

func inOut[N uint64 | float64](in, out N) string {
	size := func(n N) string { return human.Size(int64(math.Round(float64(n)))) }
	return size(in) + " / " + size(out)
}
