package audit

import (
	"strings"
	"testing"

	auditpb "github.com/muster/muster/proto/audit/v1"
	callpb "github.com/muster/muster/proto/call/v1"
)

func TestRecordsAreSanitized(t *testing.T) {
	const evil = "x\n\x1b[2J\u202e, user=root"
	for _, format := range []string{"", "json", "{{.User}} {{.Request}} {{.Objects}} {{.Error}}"} {
		text, err := formatter(format)
		if err != nil {
			t.Fatal(err)
		}
		got, err := text(&auditpb.Record{
			Id: evil, Result: evil, Node: evil, Error: evil, Request: map[string]string{evil: evil},
			Call:    &callpb.Attribution{Method: evil, User: evil, Source: evil},
			Objects: []*auditpb.Object{{Type: evil, Name: evil, Action: evil, Changes: []*auditpb.Change{{Field: evil, From: evil, To: evil}}}},
		})
		lines := 1
		if format == "" {
			lines = 3
		}
		if err != nil || strings.ContainsAny(got, "\x1b\u202e") || strings.Count(got, "\n")+1 != lines || format == "" && !strings.Contains(got, `(user="x `) {
			t.Errorf("%q: %q, %v", format, got, err)
		}
	}
}
