// Package stack provides the pages and actions of stacks, including the stacks that are Kubernetes namespaces.
package stack

import (
	"embed"

	"github.com/muster/muster/gateway/dashboard/internal/observe"
	"github.com/muster/muster/gateway/dashboard/internal/service"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/proto/access"
)

//go:embed templates
var sources embed.FS

// Templates renders the pages of this package.
var Templates = ui.NewTemplates(sources, service.Templates)

// Routes returns the pages and actions of this package.
func Routes() []ui.Route {
	return []ui.Route{
		ui.Show("GET /stacks", access.ReadStack, ui.Topic("Stacks", "Stacks"), listPage),
		ui.Show("GET /stacks/{name}", access.ReadStack, find, servicesPage),
		ui.Show("GET /stacks/{name}/resources", access.ReadStack, find, resourcesPage),
		ui.Show("GET /stacks/{name}/logs", "logs service", find, observe.Logs),
		ui.Serve("GET /stacks/{name}/logs/download", "logs service", observe.DownloadLogs(find)),
		ui.Show("GET /stacks/{name}/stats", access.ReadService, find, observe.Stats),
		ui.Show("GET /stacks/{name}/timeline", "read event", find, observe.Timeline),
		ui.Show("GET /stacks/{name}/events", "read event", find, observe.Events),
		ui.Show("GET /stacks/{name}/history", access.ReadStack, findCompose, historyPage),
		ui.Show("GET /stacks/{name}/diff", access.ReadStack, findCompose, diffPage),
		ui.Show("GET /stacks/{name}/remove", "remove stack", findCompose, removePage),
		ui.Do("POST /stacks/{name}/remove", "remove stack", remove),
		ui.Do("POST /stacks/{name}/restart", access.DeployStack, restart).ForOperators(),

		// A sign-in link with the operator role may see compose files and plans. It may not apply them: a deploy runs
		// code of the user's choice, and a rollback removes services.
		ui.Show("GET /stacks/{name}/rollback", access.DeployStack, findCompose, rollbackPage).ForOperators(),
		ui.Do("POST /stacks/{name}/rollback", access.DeployStack, rollBack),
		ui.Show("GET /stacks/{name}/edit", access.DeployStack, findCompose, editorPage).ForOperators(),
		ui.Show("GET /deploy", access.DeployStack, ui.Topic("Stacks", "Deploy a stack"), editorPage).ForOperators(),
		withFile(ui.Show("POST /deploy/plan", access.DeployStack, ui.Topic("Stacks", "Plan"), planPage)).ForOperators(),
		withFile(ui.Do("POST /deploy", access.DeployStack, deploy)),
	}
}

// withFile raises the size limit for the editor's form, in which URL encoding can triple the size of the text.
func withFile(rt ui.Route) ui.Route {
	rt.MaxBody = 4 * (maxFile + maxVariables)
	return rt
}
