package metrics

import (
	"context"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/ingress/dns"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/histogram"
	"github.com/muster/muster/internal/host/diskspace"
	"github.com/muster/muster/internal/metric"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	statspb "github.com/muster/muster/proto/stats/v1"
)

// Member is the source of metrics for a node in a cluster. All fields except Manager are required.
type Member struct {
	Name, Version string
	Credentials   func() *mtls.Credentials
	// Figures returns the node's current metrics.
	Figures func() Figures
	// Manager is nil on a worker.
	Manager Manager
}

// Manager exports control plane metrics. Package manager/metrics implements it.
type Manager interface {
	// Run updates the metrics until ctx is done.
	Run(ctx context.Context) error
	Collect(out metric.Out)
}

// Figures holds the metrics that every node has.
type Figures struct {
	// Troubles counts the node conditions that keep the node from working. Warnings counts all other
	// problems.
	Troubles, Warnings int
	// Findings are the node's own findings.
	Findings []*clusterpb.Finding
	// Disk is the file system of the state directory. DiskPressure is set while a disk is nearly full.
	Disk         diskspace.Usage
	DiskPressure bool
	// Unrecorded is the number of task statuses that no manager has recorded yet.
	Unrecorded int
	// LostLogLines counts the lines of container logs that could not be stored.
	LostLogLines uint64
	// MeshIndex is the log index that is programmed in the kernel. MeshRepairs counts the kernel
	// objects that had drifted. MeshSyncs is the time taken to program the kernel.
	MeshIndex, MeshRepairs uint64
	MeshSyncs              histogram.Counts
	DNS                    dns.Stats
	// Routes lists the routes that have had a request on this node.
	Routes []Route
	// Tasks lists the running tasks, ordered by ID.
	Tasks []*statspb.TaskStats
}

func (m *Member) collect(out metric.Out) {
	c, f := m.Credentials(), m.Figures()
	out.Gauge("muster_node_info", "Always 1; the labels describe this node.", "node", "node_id", "role", "version").
		Set(1, m.Name, c.Identity.NodeID, mtls.RoleName(c.Identity.Role), m.Version)
	expires, issued := c.Certificate.Leaf.NotAfter, c.Certificate.Leaf.NotBefore.Add(mtls.Backdate)
	out.Gauge("muster_certificate_expiry_timestamp_seconds", "When this node's certificate expires.").Set(float64(expires.Unix()))
	out.Gauge("muster_certificate_lifetime_seconds", "Validity period of this node's certificate.").Set(expires.Sub(issued).Seconds())
	out.Gauge("muster_node_troubles", "Node conditions that prevent this node from working.").Set(float64(f.Troubles))
	out.Gauge("muster_node_warnings", "Node conditions that do not prevent this node from working.").Set(float64(f.Warnings))
	out.Gauge("muster_worker_queue_depth", "Task status updates not yet recorded by a manager.").Set(float64(f.Unrecorded))
	out.Counter("muster_log_lines_lost_total", "Lines of container logs that could not be stored.").Set(float64(f.LostLogLines))

	out.Gauge("muster_mesh_applied_index", "Log index of the last change applied to the kernel.").Set(float64(f.MeshIndex))
	out.Counter("muster_mesh_repairs_total", "Rules, routes and devices that had drifted and were repaired.").Set(float64(f.MeshRepairs))
	out.Histogram("muster_mesh_sync_duration_seconds", "Time to apply a change to the kernel.", f.MeshSyncs)

	queries := out.Counter("muster_dns_queries_total", "DNS queries from tasks by result.", "result")
	queries.Set(float64(f.DNS.Cluster), "cluster")
	queries.Set(float64(f.DNS.Forwarded), "forwarded")
	queries.Set(float64(f.DNS.Failed), "failed")
	queries.Set(float64(f.DNS.Refused), "refused")
	out.Histogram("muster_dns_forward_duration_seconds", "Time to answer a query for a name outside the cluster.", f.DNS.Upstream)

	collectFindings(out, f.Findings)
	collectDisk(out, f)
	collectRoutes(out, f.Routes)
	collectTasks(out, f.Tasks)
	if m.Manager != nil {
		m.Manager.Collect(out)
	}
}

func collectFindings(out metric.Out, findings []*clusterpb.Finding) {
	counts := make(map[[2]string]float64)
	for _, f := range findings {
		counts[[2]string{f.GetCode(), finding.SeverityName(f)}]++
	}
	gauge := out.Gauge("muster_node_finding", "Current findings of this node.", "code", "severity")
	for labels, n := range counts {
		gauge.Set(n, labels[:]...)
	}
}

func collectDisk(out metric.Out, f Figures) {
	var pressure float64
	if f.DiskPressure {
		pressure = 1
	}
	out.Gauge("muster_disk_pressure", "1 while this node is low on disk space or inodes.").Set(pressure)
	out.Gauge("muster_disk_size_bytes", "Used plus available space on the disk of the state directory.").Set(float64(f.Disk.Size))
	out.Gauge("muster_disk_available_bytes", "Available space on the disk of the state directory.").Set(float64(f.Disk.Available))
	out.Gauge("muster_disk_inodes", "Inodes on the disk of the state directory; 0 if it has no limit.").Set(float64(f.Disk.Inodes))
	out.Gauge("muster_disk_free_inodes", "Free inodes on the disk of the state directory.").Set(float64(f.Disk.FreeInodes))
}
