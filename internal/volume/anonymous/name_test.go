package anonymous

import (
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
