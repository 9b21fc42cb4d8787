package admin

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"maps"
	"slices"
	"time"

	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/finding/healthreport"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	quorumpb "github.com/muster/muster/proto/quorum/v1"
)

var healthPage = ui.Content{Template: Templates.Named("health"), Load: loadHealth, Refresh: ui.RefreshSlow}

// detailTimeout limits a call for details that the health page can omit, in case the leader has just been lost.
const detailTimeout = time.Second

type healthView struct {
	healthreport.Report
	HasQuorum       bool
	Summary, Leader string
	// Reachable counts the voters that responded.
	Reachable uint32
	Findings  ui.List[ui.FindingRow]
	// Notes are the problems of the health check that are not findings, such as changes in progress.
	Notes        []healthreport.Problem
	BackupAdvice string
	Rows         []managerRow
	Versions     []versionRow
}

type managerRow struct {
	healthreport.Cells
	Link              ui.Link
	State             ui.Status
	ID, Addr, Version string
	// Tones has the CSS classes for each check that found a problem on this manager.
	Tones map[string]string
}

type versionRow struct {
	Version string
	Nodes   int
}

func loadHealth(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	s.EventFilters = []string{"type=" + event.Node, "type=" + event.Cluster}
	h, err := quorumpb.NewHealthServiceClient(r.Conn).GetHealth(ctx, &quorumpb.GetHealthRequest{})
	if err != nil {
		return nil, err
	}
	report := healthreport.Of(h)
	v := healthView{Report: report, HasQuorum: healthreport.HasQuorum(report), Summary: healthreport.Quorum(report)}
	var listed []*clusterpb.Finding
	for i, p := range h.GetProblems() {
		if p.GetFinding() != nil {
			listed = append(listed, p.GetFinding())
			continue
		}
		note := report.Problems[i]
		note.Message = human.Printable(note.Message)
		v.Notes = append(v.Notes, note)
	}
	health := ui.IndexFindings(listed, true, nil, nil).All()
	v.Findings, s.Status = ui.Search(r, findingRows(r, health, v.HasQuorum)), clusterStatus(report, health)
	for _, m := range report.Managers {
		v.Rows = append(v.Rows, managerRowOf(report, m))
		if m.Leader {
			v.Leader = human.Printable(m.Hostname)
		}
		if m.Voter && m.Reachable {
			v.Reachable++
		}
	}
	if !v.HasQuorum {
		return v, nil
	}
	if c, err := ui.GetCluster(ctx, r.Conn, detailTimeout); err == nil { // the report is useful without it
		s.Facts = []ui.Fact{ui.Plain("Cluster ID", c.GetId()), ui.Plain("Root certificate expires", rootExpiry(c))}
		v.Versions, v.BackupAdvice = nodeVersions(ctx, r, s), backupAdvice(r, c, health)
	}
	return v, nil
}

func findingRows(r *ui.Request, health ui.Health, hasQuorum bool) (rows []ui.FindingRow) {
	for _, f := range health.Findings {
		row := r.FindingRowOf(f)
		if !hasQuorum { // the subject's page and a silence both need a leader
			row.Subject.Path, row.SilenceSubject = "", ""
		}
		rows = append(rows, row)
	}
	return rows
}

// clusterStatus agrees with "swarm health".
func clusterStatus(report healthreport.Report, health ui.Health) ui.Status {
	switch {
	case !healthreport.HasQuorum(report):
		return ui.Status{Text: "no quorum", Tone: ui.Bad}
	case !report.Healthy:
		return ui.Status{Text: "unhealthy", Tone: ui.Bad}
	case health.Tone() == ui.Bad:
		return ui.Status{Text: "working, with errors", Tone: ui.Bad}
	case health.Tone() == ui.Warn:
		return ui.Status{Text: "healthy, with warnings", Tone: ui.Warn}
	case health.Tone() == ui.Muted:
		return ui.Status{Text: "healthy, with silenced findings", Tone: ui.Muted}
	}
	return ui.Status{Text: "healthy", Tone: ui.Good}
}

func toneOf(p healthreport.Problem) ui.Tone {
	switch {
	case p.Silence != "":
		return ui.Muted
	case p.Severity == "error":
		return ui.Bad
	}
	return ui.Warn
}

func managerRowOf(report healthreport.Report, m healthreport.Manager) managerRow {
	row := managerRow{
		Cells: healthreport.Format(m, human.Size), Link: ui.Link{Text: human.Printable(m.Hostname)},
		ID: m.ID, Addr: human.Printable(m.Addr), Version: human.Printable(m.Version), Tones: make(map[string]string),
	}
	if healthreport.HasQuorum(report) {
		row.Link.Path = "/nodes/" + m.ID
	}
	row.State = ui.Status{Text: row.Status, Tone: ui.Good}
	// Errors are listed before warnings. Iterate backward, so that an error's tone overwrites a warning's tone.
	for _, p := range slices.Backward(report.Problems) {
		if p.NodeID != m.ID {
			continue
		}
		if row.State.Tone = min(row.State.Tone, toneOf(p)); p.Silence == "" {
			row.Tones[p.Check] = "toned " + toneOf(p).String()
		}
	}
	return row
}

// rootExpiry returns "" for a certificate that cannot be parsed. The health check reports that problem.
func rootExpiry(c *clusterpb.Cluster) string {
	if block, _ := pem.Decode(c.GetRootCa()); block != nil {
		if root, err := x509.ParseCertificate(block.Bytes); err == nil {
			return root.NotAfter.Format(time.DateOnly)
		}
	}
	return ""
}

// nodeVersions counts the nodes by version. It returns nil if the nodes cannot be listed.
func nodeVersions(ctx context.Context, r *ui.Request, s *ui.Subject) (rows []versionRow) {
	ctx, cancel := context.WithTimeout(ctx, detailTimeout)
	defer cancel()
	if s.LoadNodes(ctx, r) != nil {
		return nil
	}
	counts := make(map[string]int)
	for _, n := range s.Nodes {
		counts[human.Printable(n.GetNode().GetDescription().GetVersion())]++
	}
	for _, version := range slices.Sorted(maps.Keys(counts)) {
		rows = append(rows, versionRow{version, counts[version]})
	}
	return rows
}
