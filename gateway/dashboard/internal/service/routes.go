// Package service provides the pages and actions of services and tasks.
package service

import (
	"embed"

	"github.com/muster/muster/gateway/dashboard/internal/observe"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/proto/access"
	controlpb "github.com/muster/muster/proto/control/v1"
)

//go:embed templates
var sources embed.FS

// Templates renders the pages of this package.
var Templates = ui.NewTemplates(sources)

// Routes returns the pages and actions of this package.
func Routes() []ui.Route {
	return []ui.Route{
		ui.Show("GET /services", access.ReadService, ui.SectionWithoutNodes("Services"), List),
		ui.Show("GET /jobs", access.ReadService, ui.SectionWithoutNodes("Jobs"), Jobs),
		ui.Show("GET /services/{name}", access.ReadService, Find, Slots),
		ui.Show("GET /services/{name}/runs", access.ReadService, Find, Runs),
		ui.Show("GET /services/{name}/tasks", access.ReadService, Find, Tasks),
		ui.Show("GET /services/{name}/logs", "logs service", Find, observe.Logs),
		ui.Serve("GET /services/{name}/logs/download", "logs service", observe.DownloadLogs(Find)),
		ui.Show("GET /services/{name}/stats", access.ReadService, Find, observe.Stats),
		ui.Show("GET /services/{name}/timeline", "read event", Find, observe.Timeline),
		ui.Show("GET /services/{name}/events", "read event", Find, observe.Events),
		ui.Show("GET /services/{name}/why", access.ReadService, Find, observe.Why),
		ui.Show("GET /services/{name}/spec", access.ReadService, Find, Spec),
		// A sign-in link needs at least the operator role for the history and for plans. These pages show environment
		// variables, which often hold passwords.
		ui.Show("GET /services/{name}/update", access.UpdateService, Find, Plan).ForOperators(),
		ui.Show("GET /services/{name}/history", access.ReadService, Find, History).ForOperators(),
		ui.Show("POST /services/{name}/plan", access.UpdateService, Find, FormPlan).ForOperators(),
		ui.Do("POST /services/{name}/scale", access.UpdateService, scale).ForOperators(),
		ui.Do("POST /services/{name}/pause", access.UpdateService, control(controlpb.ControlRolloutRequest_ACTION_PAUSE)).ForOperators(),
		ui.Do("POST /services/{name}/resume", access.UpdateService, control(controlpb.ControlRolloutRequest_ACTION_RESUME)).ForOperators(),
		ui.Do("POST /services/{name}/promote", access.UpdateService, control(controlpb.ControlRolloutRequest_ACTION_PROMOTE)).ForOperators(),
		ui.Do("POST /services/{name}/restart", access.UpdateService, control(controlpb.ControlRolloutRequest_ACTION_RESTART)).ForOperators(),
		ui.Do("POST /services/{name}/rollback", access.UpdateService, rollback).ForOperators(),
		ui.Do("POST /services/{name}/run", access.UpdateService, runJob).ForOperators(),
		ui.Do("POST /services/{name}/update", access.UpdateService, update),
		ui.Do("POST /services/{name}/remove", "remove service", remove),

		ui.Show("GET /tasks/{name}", access.ReadService, FindTask, Containers),
		ui.Show("GET /tasks/{name}/logs", "logs service", FindTask, observe.Logs),
		ui.Serve("GET /tasks/{name}/logs/download", "logs service", observe.DownloadLogs(FindTask)),
		ui.Show("GET /tasks/{name}/stats", access.ReadService, FindTask, observe.Stats),
		ui.Show("GET /tasks/{name}/events", "read event", FindTask, observe.Events),
		ui.Show("GET /tasks/{name}/why", access.ReadService, FindTask, observe.Why),
		ui.Do("POST /tasks/{name}/restart", access.UpdateService, restartTask).ForOperators(),
	}
}
