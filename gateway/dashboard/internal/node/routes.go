// Package node provides the pages and actions of nodes.
package node

import (
	"embed"

	"github.com/muster/muster/gateway/dashboard/internal/observe"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/proto/access"
)

//go:embed templates
var sources embed.FS

// Templates renders the pages of this package.
var Templates = ui.NewTemplates(sources)

// Routes returns the pages and actions of this package.
func Routes() []ui.Route {
	return []ui.Route{
		ui.Show("GET /nodes", "read node", ui.Section("Nodes"), List),
		ui.Show("GET /nodes/{name}", "read node", Find, Summary),
		ui.Show("GET /nodes/{name}/stats", access.ReadService, Find, observe.Stats),
		ui.Show("GET /nodes/{name}/timeline", "read event", Find, observe.Timeline),
		ui.Show("GET /nodes/{name}/events", "read event", Find, observe.Events),
		ui.Show("GET /nodes/{name}/why", access.ReadSystem, Find, observe.Why),
		ui.Do("POST /nodes/{name}/availability", access.UpdateNode, setAvailability).ForOperators(),
	}
}
