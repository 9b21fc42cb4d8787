package observe

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	logspb "github.com/muster/muster/proto/logs/v1"
)

func TestPrintableLine(t *testing.T) {
	for line, want := range map[string]string{
		"\x1b[1;31mred\x1b[0m\r\n": "red",
		"a\tb\xff":                 "a    b\uFFFD",
		"\x1b[2J\u202e":            `\x1b[2J\u202e`,
	} {
		if got, _ := printableLine([]byte(line), nil); got != want {
			t.Errorf("%q: %q, want %q", line, got, want)
		}
	}
}

func TestMatchesAreMarked(t *testing.T) {
	_, parts := printableLine([]byte("a <b> c <i>\n"), regexp.MustCompile(`<.>|x*`))
	if want := []linePart{{"a ", "<b>"}, {" c ", "<i>"}, {}}; !slices.Equal(parts, want) {
		t.Errorf("the parts are %q, want %q", parts, want)
	}
	line, parts := printableLine([]byte(strings.Repeat("é", 3*maxLine)+"needle"), regexp.MustCompile("needle"))
	if line != "…"+strings.Repeat("é", matchContext)+"needle" || parts[0].Match != "needle" {
		t.Errorf("a match at the end of a long line is shown as %q", parts)
	}
}

func TestLogFileJoinsFragmentsAndStopsAtItsLimit(t *testing.T) {
	var out strings.Builder
	f := &logFile{out: &out, limit: 100, source: func(m *logspb.LogMessage) ui.Link { return ui.Link{Text: m.GetTaskId()} }}
	err := f.add(&controlpb.SubscribeLogsResponse{Messages: []*logspb.LogMessage{
		{TaskId: "a", Data: []byte("caf\xc3")},
		{TaskId: "a", Data: []byte("\xa9\t\x1b[2J\n")},
		{TaskId: "a", Data: []byte("no newline")},
		{TaskId: "b", Container: "side", Data: []byte("third\n")},
		{TaskId: "b", Data: []byte("fourth\n")},
	}})
	f.finish(err)
	const at = "1970-01-01T00:00:00.000000000Z "
	want := at + "a | café\t\\x1b[2J\n" + at + "a | no newline\n" + at + "b:side | third\nmuster: this file is incomplete: " + errDownloadLimit.Error() + "\n"
	if !errors.Is(err, errDownloadLimit) || out.String() != want {
		t.Errorf("got %v and\n%s\nwant\n%s", err, &out, want)
	}
	if got := fileName("../a\"\r\n/é.1", time.Unix(0, 0)); got != "_a_____.1-19700101-000000.log" {
		t.Errorf("the file name is %q", got)
	}
}

// TestNotableEvents also checks that the filters sent to the cluster select each notable event.
func TestNotableEvents(t *testing.T) {
	for line, want := range map[string]string{
		"task/die/node/state=failed":                            "bad failed",
		"task/die/node/state=shutdown":                          "",
		"task/die/node/state=orphaned":                          "warn lost with its node",
		"task/oom/node/":                                        "bad out of memory",
		"task/exit/node/exitCode=0":                             "",
		"task/exit/node/exitCode=2":                             "warn container exited",
		"task/health_status: unhealthy/node/":                   "bad unhealthy",
		"task/restart: failed/manager/":                         "bad restart failed",
		"task/update/manager/desired.new=shutdown":              "",
		"task/exec_start: sh/alice/":                            "busy command run",
		"service/update/alice/replicas.new=2":                   "busy scaled",
		"service/update/alice/updatestate.new=paused":           "busy rollout paused",
		"service/update/manager/updatestate.new=paused":         "bad rollout paused",
		"service/update/manager/updatestate.new=completed":      "",
		"service/run: failed/manager/":                          "bad run failed",
		"service/certificate: failed/manager/":                  "bad certificate failed",
		"service/autoscale: limited/manager/":                   "warn at maximum replicas",
		"stack/rollback/alice/":                                 "busy rolled back",
		"cluster/backup: failed/manager/":                       "bad backup failed",
		"cluster/backup: stored/manager/":                       "",
		"volume/copy: missing/manager/":                         "bad data missing",
		"node/update/manager/state.new=down":                    "bad down",
		"node/update/manager/state.old=down state.new=ready":    "good ready again",
		"node/update/manager/state.old=unknown state.new=ready": "",
		"node/update/alice/availability.new=drain":              "busy drained",
	} {
		words := strings.Split(line, "/")
		e := &eventspb.Event{Type: words[0], Action: words[1], By: words[2], Attributes: map[string]string{}}
		for pair := range strings.FieldsSeq(words[3]) {
			key, value, _ := strings.Cut(pair, "=")
			e.Attributes[key] = value
		}
		got, lists := "", candidates()
		if rows := notableRows([]*eventspb.Event{e}); len(rows) > 0 {
			got = fmt.Sprint(rows[0].Status.Tone, " ", rows[0].Status.Text)
		}
		selected := slices.ContainsFunc(lists[:], func(terms []string) bool {
			filter, err := event.ParseFilter(terms)
			return err == nil && filter.Match(e)
		})
		if got != want || want != "" && !selected {
			t.Errorf("%s: %q, selected %t; want %q", line, got, selected, want)
		}
	}
}
