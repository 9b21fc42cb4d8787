package metrics

import (
	"github.com/muster/muster/internal/metric"
	statspb "github.com/muster/muster/proto/stats/v1"
	"github.com/muster/muster/proto/usage"
)

// collectTasks exports the resource usage of tasks. Names follow cAdvisor's where an equivalent
// exists.
func collectTasks(out metric.Out, tasks []*statspb.TaskStats) {
	labels := []string{"service", "slot", "task_id", "node"}
	var (
		cpu              = out.Counter("muster_task_cpu_usage_seconds_total", "CPU time consumed on all cores.", labels...)
		periods          = out.Counter("muster_task_cpu_cfs_periods_total", "CFS enforcement periods in which the task ran.", labels...)
		throttledPeriods = out.Counter("muster_task_cpu_cfs_throttled_periods_total", "CFS periods in which the task was throttled.", labels...)
		throttledTime    = out.Counter("muster_task_cpu_cfs_throttled_seconds_total", "Time for which the task was throttled.", labels...)
		cpuLimit         = out.Gauge("muster_task_cpu_limit_cores", "CPU limit.", labels...)
		memory           = out.Gauge("muster_task_memory_working_set_bytes", "Memory without the inactive page cache.", labels...)
		memoryLimit      = out.Gauge("muster_task_memory_limit_bytes", "Memory limit.", labels...)
		oomKills         = out.Counter("muster_task_oom_kills_total", "Processes killed by the OOM killer.", labels...)
		pids             = out.Gauge("muster_task_pids", "Processes and threads.", labels...)
		read             = out.Counter("muster_task_fs_reads_bytes_total", "Bytes read from block devices.", labels...)
		written          = out.Counter("muster_task_fs_writes_bytes_total", "Bytes written to block devices.", labels...)
		received         = out.Counter("muster_task_network_receive_bytes_total", "Bytes received.", labels...)
		sent             = out.Counter("muster_task_network_transmit_bytes_total", "Bytes sent.", labels...)
	)
	for _, t := range metric.Limit(out, "task", tasks) {
		s, of := usage.Latest(t), []string{t.GetServiceName(), usage.Slot(t), t.GetTaskId(), t.GetNodeName()}
		cpu.Set(float64(s.GetCpuNanos())/1e9, of...)
		memory.Set(float64(s.GetMemoryBytes()), of...)
		oomKills.Set(float64(s.GetOomKills()), of...)
		pids.Set(float64(s.GetPids()), of...)
		read.Set(float64(s.GetReadBytes()), of...)
		written.Set(float64(s.GetWrittenBytes()), of...)
		received.Set(float64(s.GetReceivedBytes()), of...)
		sent.Set(float64(s.GetSentBytes()), of...)
		// Omit these metrics for a task without a limit, so that a usage/limit ratio is absent instead of infinite.
		if s.GetCpuPeriods() > 0 {
			periods.Set(float64(s.GetCpuPeriods()), of...)
			throttledPeriods.Set(float64(s.GetThrottledPeriods()), of...)
			throttledTime.Set(float64(s.GetThrottledNanos())/1e9, of...)
		}
		if limit := t.GetLimitNanoCpus(); limit > 0 {
			cpuLimit.Set(float64(limit)/1e9, of...)
		}
		if limit := t.GetLimitMemoryBytes(); limit > 0 {
			memoryLimit.Set(float64(limit), of...)
		}
	}
}
