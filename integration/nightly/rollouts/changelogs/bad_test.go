package changelogs

import (
	"net/http"

	"github.com/muster/muster/integration/healthy"
	"github.com/muster/muster/integration/internal/twins"
)

var metabase = server("app", 5, sql).checked().
	replicated(2, "update_config: {order: start-first}", "resources: {limits: {memory: 64M}}")

var badReleases = []twins.Release{
	{
		Name:    "Metabase 0.60 runs out of memory some time after each start",
		Source:  "metabase/metabase#74391",
		Before:  stack(proxyTo("app"), metabase, database),
		After:   stack(metabase.dying(20, healthy.OutOfMemory)),
		Pages:   pages(home),
		Outcome: twins.MayPass, // the fault comes late
	},
	{
		Name:    "Invoice Ninja 5.12.40 exits before it listens",
		Source:  "invoiceninja/dockerfiles#846",
		Before:  stack(proxyTo("app"), server("app", 3, sql, redis).on("storage").checked(), database, cache),
		After:   stack(server("app", 3, sql, redis).on("storage").checked().dying(2, healthy.Crash)),
		Pages:   pages(home),
		Outcome: twins.Stops,
	},
	{
		Name:   "Dify 0.7.2 has a worker that exits without a new variable",
		Source: "langgenius/dify#7698",
		Before: stack(
			proxy("/ web:8080", "/api/ api:8080"), server("web", 1), server("api", 3, sql, redis), worker("worker", sql, redis),
			database, cache),
		After:   stack(worker("worker", sql, redis).dying(1, healthy.Crash), server("web", 1), server("api", 3, sql, redis)),
		Pages:   pages(home, page("/api/apps")),
		Outcome: twins.Stops,
	},
	{
		Name:    "Gitea 1.16.6 returns 500 for repositories",
		Source:  "go-gitea/gitea#19492",
		Before:  stack(proxyTo("app"), server("app", 2, sql).on("data"), database),
		After:   stack(server("app", 2, sql).on("data").responding(healthy.Statuses{"/user/repo": http.StatusInternalServerError})),
		Pages:   pages(home, page("/user/repo")),
		Outcome: twins.MayPass, // the process runs and listens
	},
	{
		Name:   "n8n 1.81.4 is healthy, but returns 404 for its editor",
		Source: "n8n-io/n8n#13763",
		Before: stack(
			proxyTo("main"), server("main", 3, sql, redis).on("data").checked(), worker("worker", sql, redis), database, cache),
		After: stack(
			server("main", 3, sql, redis).on("data").checked().responding(healthy.Statuses{"/": http.StatusNotFound}),
			worker("worker", sql, redis)),
		Pages:   pages(home),
		Outcome: twins.MayPass, // a 404 looks like a removed page
	},
}
