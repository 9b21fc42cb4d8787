package anonymous

import (
	"strings"
	"testing"

	"github.com/muster/muster/proto/id"
)

func TestServiceOf(t *testing.T) {
	for name, want := range map[string]string{
		"db.1.5c1e0a97f3":                "db",
		"shop.db.12.5c1e0a97f3":          "shop.db",
		"db." + id.New() + ".5c1e0a97f3": "db",
		"db.backup.1700000000":           "",
		"db.1.5c1e0a97f3-copy":           "",
		"db.1.5c1e0a97fg":                "",
		"db..5c1e0a97f3":                 "",
		"1.5c1e0a97f3":                   "",
		"5c1e0a97f3":                     "",
	} {
		if got, ok := ServiceOf(name); got != want || ok != (want != "") {
			t.Errorf("ServiceOf(%q) = %q, %t, want %q", name, got, ok, want)
		}
	}
}

func TestHashesIn(t *testing.T) {
	for template, want := range map[string]string{
		"{{.Service.Name}}.1.5c1e0a97f3": "5c1e0a97f3",
		"db.{{.Task.Slot}}.5c1e0a97f3":   "5c1e0a97f3",
		"db.{{.Task.Slot}}.{{if eq .Task.Slot `2`}}5c1e0a97f3{{else}}0123456789{{end}}": "5c1e0a97f3 0123456789",
		"db.{{.Task.Slot}}.data":         "",
		"data-{{.Task.Slot}}.2027010812": "",
		"db.1.5c1e0a97f{{.Task.Slot}}":   "",
		`db.1.{{"5c1e0a97f3"}}`:          "",
	} {
		if got := strings.Join(HashesIn(template), " "); got != want {
			t.Errorf("HashesIn(%q) = %q, want %q", template, got, want)
		}
	}
}
