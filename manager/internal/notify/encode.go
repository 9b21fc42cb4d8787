package notify

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"strings"
	"time"

	"github.com/muster/muster/internal/finding"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func encode(m message, format clusterpb.ReceiverSpec_Format) (header http.Header, body []byte, err error) {
	switch format {
	case clusterpb.ReceiverSpec_FORMAT_NTFY:
		return ntfyHeader(m), []byte(m.body(maxBody)), nil
	case clusterpb.ReceiverSpec_FORMAT_SLACK:
		body, err = json.Marshal(toSlack(m))
	case clusterpb.ReceiverSpec_FORMAT_DISCORD:
		body, err = json.Marshal(toDiscord(m))
	default:
		body, err = json.Marshal(toJSON(m))
	}
	return http.Header{"Content-Type": {"application/json"}}, body, err
}

// ntfyHeader follows https://docs.ntfy.sh/publish/.
func ntfyHeader(m message) http.Header {
	title, priority := m.title(), "default"
	// ntfy decodes RFC 2047 words. Package mime would not encode an ASCII title that contains such a word.
	if strings.ContainsFunc(title, func(r rune) bool { return r > '~' || r == '=' }) {
		title = "=?UTF-8?B?" + base64.StdEncoding.EncodeToString([]byte(title)) + "?="
	}
	if m.kind == kindHeartbeat {
		priority = "min"
	}
	for _, n := range m.notifications {
		if n.GetEndedAt() == nil && n.GetFinding().GetSeverity() == finding.SeverityError {
			priority = "high"
		}
	}
	return http.Header{"Content-Type": {"text/plain; charset=utf-8"}, "X-Title": {title}, "X-Priority": {priority}}
}

// slackMessage is the payload of an incoming webhook. Its switches are sent as false to override Slack's defaults.
type slackMessage struct {
	Text        string `json:"text"`
	Markup      bool   `json:"mrkdwn"`
	UnfurlLinks bool   `json:"unfurl_links"`
	UnfurlMedia bool   `json:"unfurl_media"`
}

// toSlack escapes the three characters that form Slack's mentions and links, such as <!channel>.
func toSlack(m message) slackMessage {
	return slackMessage{Text: strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;").Replace(m.title() + "\n" + m.body(maxBody))}
}

// discordMessage is the payload of Discord's Execute Webhook.
type discordMessage struct {
	Content         string              `json:"content"`
	AllowedMentions map[string][]string `json:"allowed_mentions"`
	Flags           int                 `json:"flags"`
}

// toDiscord puts the text into a code block, in which Discord renders no markup.
func toDiscord(m message) discordMessage {
	// The content is limited to 2,000 characters, including the footer and the fences.
	const maxContent, suppressEmbeds = 1850, 1 << 2
	title := m.title()
	plain := strings.ReplaceAll(title+"\n"+m.body(maxContent-len(title)), "```", "'''")
	return discordMessage{Content: "```\n" + plain + "\n```", AllowedMentions: map[string][]string{"parse": {}}, Flags: suppressEmbeds}
}

// jsonMessage has no field "text", which a chat server would display with its markup.
type jsonMessage struct {
	Type      string        `json:"type"`
	ClusterID string        `json:"cluster_id"`
	Title     string        `json:"title"`
	Open      int           `json:"open_findings"`
	Findings  []jsonFinding `json:"findings"`
	Deploy    *jsonDeploy   `json:"deploy,omitempty"`
}

type jsonFinding struct {
	ID        string      `json:"id"`
	Status    string      `json:"status"`
	Code      string      `json:"code"`
	Severity  string      `json:"severity"`
	Subject   jsonSubject `json:"subject"`
	Cause     string      `json:"cause"`
	Remedy    string      `json:"remedy"`
	Commands  []string    `json:"commands,omitempty"`
	StartedAt time.Time   `json:"started_at"`
	EndedAt   time.Time   `json:"ended_at,omitzero"`
}

type jsonSubject struct {
	Kind string `json:"kind"`
	ID   string `json:"id"`
	Name string `json:"name"`
}

type jsonDeploy struct {
	Status    string      `json:"status"`
	Action    string      `json:"action"`
	Subject   jsonSubject `json:"subject"`
	Revision  uint64      `json:"revision"`
	Author    string      `json:"author,omitempty"`
	Details   string      `json:"details"`
	StartedAt time.Time   `json:"started_at"`
}

func toJSONDeploy(d *clusterpb.DeployResult) *jsonDeploy {
	kind, name := subjectOf(d)
	return &jsonDeploy{
		Status: statusOf(d), Action: d.GetAction(), Subject: jsonSubject{Kind: kind, ID: d.GetId(), Name: name},
		Revision: d.GetRevision(), Author: d.GetAuthor(), Details: d.GetDetails(), StartedAt: d.GetStartedAt().AsTime(),
	}
}

func toJSON(m message) jsonMessage {
	out := jsonMessage{Type: m.kind, ClusterID: m.clusterID, Title: m.title(), Open: m.open, Findings: []jsonFinding{}}
	if m.kind == kindDeploy {
		out.Deploy = toJSONDeploy(m.notifications[0].GetDeploy())
		return out
	}
	findings := make([]jsonFinding, len(m.notifications))
	for i, n := range m.notifications {
		f, s := n.GetFinding(), n.GetFinding().GetSubject()
		findings[i] = jsonFinding{
			ID: n.GetFindingId(), Status: "started", Code: f.GetCode(), Severity: finding.SeverityName(f),
			Subject: jsonSubject{Kind: finding.KindName(f), ID: s.GetId(), Name: s.GetName()},
			Cause:   f.GetCause(), Remedy: f.GetRemedy(), Commands: f.GetCommands(), StartedAt: f.GetStartedAt().AsTime(),
		}
		if end := n.GetEndedAt(); end != nil {
			findings[i].Status, findings[i].EndedAt = "ended", end.AsTime()
		}
	}
	out.Findings = findings
	return out
}
