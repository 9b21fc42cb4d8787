package anonymous

import (
	"strings"
	"testing"
)

func TestFamiliesOf(t *testing.T) {
	const incomplete = "incomplete"
	labels := map[string]string{"hash": "5c1e0a97f3", "name": "db.1.5c1e0a97f3", "env": "prod"}
	for template, want := range map[string]string{
		"{{.Service.Name}}.1.5c1e0a97f3": "db/5c1e0a97f3",
		"db.{{.Task.Slot}}.5c1e0a97f3":   "db/5c1e0a97f3",
		"db.{{.Task.Slot}}.{{if eq .Task.Slot `2`}}5c1e0a97f3{{else}}0123456789{{end}}": "db/5c1e0a97f3 db/0123456789",
		`db.1.{{"5c1e0a97f3"}}`:                              "db/5c1e0a97f3",
		"db.{{1.5}}c1e0a97f3":                                "db/5c1e0a97f3",
		"db.1.{{.Service.Labels.hash}}":                      "db/5c1e0a97f3",
		"{{index .Service.Labels .Node.Hostname}}":           "db/5c1e0a97f3",
		"db.1.5c1e0a97f{{if .Node.Hostname}}3{{end}}":        "db/5c1e0a97f3",
		"db.1.5c1e0a97f{{.Task.Slot}}":                       incomplete,
		"db.1.{{.Task.IP}}5c1e0a97f3":                        incomplete,
		"db.1.{{.Task.Slot}}{{len .Node.Hostname}}":          incomplete,
		"db{{.Task.IP}}.1.5c1e0a97f3":                        incomplete,
		"db.{{.Task.Slot}}.data":                             "",
		"db.{{.Task.Slot}}.{{.Node.Hostname}}":               "",
		"db.{{.Task.Slot}}.run{{.Task.Run}}":                 "",
		"db.{{.Task.Slot}}.a{{index .Service.Labels `env`}}": "",
		"db.{{.Node.Hostname}}.db{{.Task.Slot}}":             "",
		"db.1.20270108120000{{.Task.Run}}":                   "",
		"db.1.5c1{{len .Service.Labels.env}}":                incomplete,
		"app.cache.db{{.Task.Slot}}":                         "",
		"data-{{.Task.Slot}}.2027010812":                     "",
		"{{.Task.Name}}":                                     "",
	} {
		families, isComplete := FamiliesOf(template, "db", labels)
		var listed []string
		for _, f := range families {
			listed = append(listed, f.Service+"/"+f.Hash)
		}
		got := strings.Join(listed, " ")
		if !isComplete {
			got = incomplete
		}
		if got != want {
			t.Errorf("FamiliesOf(%q) = %q, want %q", template, got, want)
		}
	}
}
