// Package volume provides the pages and actions of volumes.
package volume

import (
	"embed"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/proto/access"
)

//go:embed templates
var sources embed.FS

var templates = ui.NewTemplates(sources)

// Routes returns the pages and actions of this package.
func Routes() []ui.Route {
	return []ui.Route{
		ui.Show("GET /volumes", access.ReadVolume, ui.Topic("Volumes", "Volumes", "type=volume"), list),
		ui.Show("GET /volumes/-/sizes", access.ReadSystem, ui.Topic("Volumes", "Volume sizes"), sizes),
		ui.Show("GET /volumes/{name}", access.ReadVolume, find, copies),
		ui.Show("GET /volumes/{name}/size", access.ReadSystem, find, sizes),
		ui.Do("POST /volumes/{name}/remove", "remove volume", remove),
	}
}
