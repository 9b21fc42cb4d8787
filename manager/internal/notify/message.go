package notify

import (
	"fmt"
	"strings"
	"time"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// The kinds of messages, as the JSON format names them.
const (
	kindFindings  = "findings"
	kindDeploy    = "deploy"
	kindHeartbeat = "heartbeat"
	kindTest      = "test"
)

// maxBody keeps a text below 4,096 bytes, from which ntfy turns it into an attachment.
const maxBody = 3800

// maxMailBody has room for the details of a whole batch.
const maxMailBody = 100 << 10

// message is the content of one request.
type message struct {
	kind          string
	notifications []*clusterpb.Notification
	clusterID     string
	// open counts the findings that have not ended.
	open int
}

func (m message) title() string {
	switch {
	case m.kind == kindTest:
		return "Test notification"
	case m.kind == kindHeartbeat:
		return "Heartbeat"
	case m.kind == kindDeploy:
		return deployHeadline(m.notifications[0].GetDeploy())
	case len(m.notifications) == 1:
		return headline(m.notifications[0])
	}
	ended := 0
	for _, n := range m.notifications {
		if n.GetEndedAt() != nil {
			ended++
		}
	}
	return fmt.Sprintf("Findings: %d started, %d ended", len(m.notifications)-ended, ended)
}

// body returns the text below the title. If the details exceed limit bytes, it has only the cause or the headlines.
func (m message) body(limit int) string {
	const seeFindings = "For details, run: muster findings\n"
	footer := fmt.Sprintf("Open findings in muster cluster %.12s: %d", m.clusterID, m.open)
	if m.kind == kindDeploy {
		return deployDetails(m.notifications[0].GetDeploy()) + footer
	}
	if len(m.notifications) == 1 {
		if all := details(m.notifications[0]); len(all) <= limit {
			return all + footer
		}
		return "Cause: " + m.notifications[0].GetFinding().GetCause() + "\n" + seeFindings + footer
	}
	var long, short strings.Builder
	for _, n := range m.notifications {
		fmt.Fprintf(&long, "%s\n%s\n", headline(n), details(n))
		fmt.Fprintln(&short, text.Clean(headline(n), limit/len(m.notifications)))
	}
	if long.Len() > limit {
		return short.String() + seeFindings + footer
	}
	return long.String() + footer
}

// headline returns a line such as "ERROR node w1: disk-full".
func headline(n *clusterpb.Notification) string {
	f := n.GetFinding()
	label := strings.ToUpper(finding.SeverityName(f))
	if n.GetEndedAt() != nil {
		label = "ENDED"
	}
	subject := finding.KindName(f)
	if f.GetSubject().GetKind() != clusterpb.FindingSubject_KIND_CLUSTER {
		subject = finding.Label(f)
	}
	return label + " " + subject + ": " + f.GetCode()
}

func details(n *clusterpb.Notification) string {
	f := n.GetFinding()
	start := f.GetStartedAt().AsTime()
	if end := n.GetEndedAt(); end != nil {
		return fmt.Sprintf("Ended after %s: %s\n", max(end.AsTime().Sub(start), 0).Round(time.Second), f.GetCause())
	}
	remedy := strings.Join(append([]string{f.GetRemedy()}, f.GetCommands()...), "\n")
	return fmt.Sprintf("Cause: %s\nRemedy: %s\nSince: %s UTC\n", f.GetCause(), remedy, start.Format(time.DateTime))
}

// deployHeadline returns a line such as "COMPLETED stack shop: deploy by alice".
func deployHeadline(d *clusterpb.DeployResult) string {
	kind, name := subjectOf(d)
	line := fmt.Sprintf("%s %s %s: %s", strings.ToUpper(statusOf(d)), kind, name, d.GetAction())
	if d.GetAuthor() != "" {
		line += " by " + d.GetAuthor()
	}
	return line
}

func deployDetails(d *clusterpb.DeployResult) string {
	return fmt.Sprintf("%s\nRevision: %d\nStarted: %s UTC\n", d.GetDetails(), d.GetRevision(), d.GetStartedAt().AsTime().Format(time.DateTime))
}

func subjectOf(d *clusterpb.DeployResult) (kind, name string) {
	if d.GetService() != "" {
		return "service", d.GetService()
	}
	return "stack", d.GetId()
}

func statusOf(d *clusterpb.DeployResult) string {
	if d.GetFailed() {
		return "failed"
	}
	return "completed"
}
