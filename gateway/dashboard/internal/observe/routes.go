// Package observe provides the tabs that work on any subject: logs, stats, timelines, events and diagnoses.
package observe

import (
	"embed"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
)

//go:embed templates
var sources embed.FS

// Templates renders the pages of this package.
var Templates = ui.NewTemplates(sources)

// Routes returns the pages and actions of this package.
func Routes() []ui.Route {
	return []ui.Route{
		ui.Show("GET /timeline", "read event", ui.SectionWithoutNodes("Timeline"), Timeline),
		ui.Show("GET /events", "read event", ui.Section("Events"), Events),
	}
}
