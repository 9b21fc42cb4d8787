package swarm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/convert/human"
	quorumpb "github.com/muster/muster/proto/quorum/v1"
)

func newHealthCommand(env *command.Env) *cobra.Command {
	var format string
	cmd := &cobra.Command{
		Use:        "health [OPTIONS]",
		SuggestFor: []string{"status"},
		Short:      "Check the managers and their quorum",
		Long: "Check the raft log, disk, certificate, clock and version of every manager, and report any problems. The command works without a leader. " +
			"The exit status is 1 if the cluster is unhealthy; warnings do not count.",
		Args: command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runHealth(cmd.Context(), env, format)
		},
	}
	cmd.Flags().StringVarP(&format, "format", "f", "", "output format: json or a Go template")
	return cmd
}

func runHealth(ctx context.Context, env *command.Env, format string) error {
	if err := render.CheckInspect(format, "json"); err != nil {
		return err
	}
	conn, err := env.Control()
	if err != nil {
		return err
	}
	h, err := quorumpb.NewHealthServiceClient(conn).GetHealth(ctx, &quorumpb.GetHealthRequest{})
	if err != nil {
		return err
	}
	if report := healthReportOf(h); format == "" {
		err = report.write(env.Out)
	} else {
		err = render.Inspect(env.Out, format, []any{report})
	}
	if err == nil && !h.GetHealthy() {
		return errors.New("the cluster is unhealthy")
	}
	return err
}

// healthReport is the machine-readable output of "swarm health". Durations are in nanoseconds, as
// in Docker's API.
type healthReport struct {
	Healthy                          bool
	Voters, Quorum, FailureTolerance uint32
	Managers                         []managerHealth
	Problems                         []healthProblem
}

type managerHealth struct {
	ID, Hostname, Addr, Version string
	Leader, Voter, Reachable    bool
	// The remaining fields are zero if the manager did not report them.
	Term, AppliedIndex, Lag, LogBytes uint64
	DiskLatency, ClockSkew            time.Duration
	CertificateExpiresAt              time.Time `json:",omitzero"`
}

type healthProblem struct{ Severity, Check, NodeID, Message string }

func healthReportOf(h *quorumpb.GetHealthResponse) healthReport {
	report := healthReport{
		Healthy: h.GetHealthy(), Voters: h.GetVoters(), Quorum: h.GetQuorum(), FailureTolerance: h.GetFailureTolerance(),
		Problems: []healthProblem{}, // an empty list is [] in JSON
	}
	for _, m := range h.GetManagers() {
		r := m.GetReplica()
		one := managerHealth{
			ID: m.GetId(), Hostname: m.GetHostname(), Addr: m.GetAddr(), Version: m.GetVersion(),
			Leader: m.GetLeader(), Voter: m.GetVoter(), Reachable: m.GetReachable(),
			Term: r.GetTerm(), AppliedIndex: r.GetAppliedIndex(), Lag: m.GetLag(), LogBytes: r.GetLogBytes(),
			DiskLatency: r.GetDiskLatency().AsDuration(), ClockSkew: m.GetClockSkew().AsDuration(),
		}
		if m.GetReachable() {
			one.CertificateExpiresAt = m.GetCertificateExpiresAt().AsTime()
		}
		report.Managers = append(report.Managers, one)
	}
	for _, p := range h.GetProblems() {
		one := healthProblem{Severity: "error", Check: strings.ToLower(strings.TrimPrefix(p.GetCheck().String(), "CHECK_")), NodeID: p.GetNodeId(), Message: p.GetMessage()}
		if p.GetWarning() {
			one.Severity = "warning"
		}
		report.Problems = append(report.Problems, one)
	}
	return report
}

func (r healthReport) write(w io.Writer) error {
	table := render.Table{
		{Field: "Manager", Header: "MANAGER"},
		{Field: "Status", Header: "STATUS"},
		{Field: "Lag", Header: "LAG"},
		{Field: "Log", Header: "LOG"},
		{Field: "Disk", Header: "DISK LATENCY"},
		{Field: "Clock", Header: "CLOCK SKEW"},
		{Field: "Certificate", Header: "CERT EXPIRES"},
		{Field: "Version", Header: "VERSION"},
	}
	if err := table.Write(w, "", noun.Each(managerHealth.row)(r.Managers)); err != nil {
		return err
	}
	fmt.Fprintf(w, "\nThe quorum is %d of %d managers", r.Quorum, r.Voters)
	if others := len(r.Managers) - int(r.Voters); others > 0 {
		fmt.Fprintf(w, ", not counting %d without a vote", others)
	}
	if !slices.ContainsFunc(r.Problems, func(p healthProblem) bool { return p.Check == "quorum" && p.Severity == "error" }) {
		fmt.Fprintf(w, "; %d more may fail", r.FailureTolerance)
	}
	fmt.Fprintln(w, ".")
	for _, p := range r.Problems {
		fmt.Fprintf(w, "%s: %s\n", p.Severity, command.Printable(p.Message))
	}
	if r.Healthy {
		fmt.Fprintln(w, "The cluster is healthy.")
	}
	return nil
}

func (m managerHealth) row() render.Row {
	row := render.Row{"Manager": m.Hostname, "Status": m.status(), "Version": m.Version, "Lag": "-", "Log": "-", "Disk": "-", "Clock": "-", "Certificate": "-"}
	if m.Reachable {
		row["Clock"], row["Certificate"] = m.ClockSkew.Round(time.Millisecond).String(), m.CertificateExpiresAt.Format(time.DateOnly)
	}
	if m.Term > 0 {
		row["Lag"], row["Log"], row["Disk"] = m.Lag, human.Size(int64(m.LogBytes)), m.DiskLatency.Round(10*time.Microsecond).String()
	}
	return row
}

func (m managerHealth) status() string {
	switch {
	case !m.Reachable:
		return "Unreachable"
	case m.Leader:
		return "Leader"
	case m.Voter:
		return "Reachable"
	}
	return "No vote"
}
