package changelogs

import (
	"net/http"

	"github.com/muster/muster/integration/healthy"
	"github.com/muster/muster/integration/internal/twins"
)

// The services that both versions of a row share.
var (
	mastodon = []part{
		server("web", 8, sql, redis).on("media").checked(),
		server("streaming", 1, redis).checked(),
		worker("sidekiq", sql, redis).on("media").checked(),
	}
	keycloakRollout = "update_config: {order: start-first, failure_action: rollback}"
	sentryWeb       = server("web", 6, sql, redis).checked().afterHealthy()
	sentryWorker    = worker("worker", sql, redis).afterHealthy()
	prometheus      = server("prometheus", 0).on("data").warming(8, http.StatusServiceUnavailable)
)

// goodReleases has the slowest rows first.
var goodReleases = []twins.Release{
	{
		Name:   "Nextcloud 31.0.10 copies files and migrates before it listens",
		Source: "nextcloud/docker#1904 and #1296",
		Before: stack(proxyTo("app"), server("app", 1, sql, redis).on("html"), worker("cron", sql).on("html"), database, cache),
		After:  stack(server("app", 35, sql, redis).on("html"), worker("cron", sql).on("html")),
		Pages:  pages(home),
	},
	{
		Name:   "Uptime Kuma 2 shows a progress page during a long migration",
		Source: "louislam/uptime-kuma#5258",
		Before: stack(proxyTo("app"), server("app", 1).on("data").checked()),
		After:  stack(server("app", 1).on("data").checked().warming(30, http.StatusOK)),
		Pages:  pages(home),
	},
	{
		Name:   "Jellyfin 10.11 passes its health check, but returns 503 while it migrates",
		Source: "jellyfin/jellyfin#14231 and #15199; the status is assumed",
		Before: stack(proxyTo("app"), server("app", 2).on("config").checked()),
		After:  stack(server("app", 1).on("config").checked().warming(25, http.StatusServiceUnavailable)),
		Pages:  pages(home),
	},
	{
		Name:   "Keycloak 25 moves its health endpoint to a management port",
		Source: "keycloak/keycloak#39985",
		Before: stack(proxyTo("app"), server("app", 10, sql).checked().replicated(2, keycloakRollout), database),
		After: stack(server("app", 10, sql).responding(healthy.Statuses{healthy.HealthPath: http.StatusNotFound}).
			and(healthy.Listener{Port: 9000, Delay: seconds(10)}).checked().replicated(2, keycloakRollout)),
		Pages: pages(home, removedPage(healthy.HealthPath, 5)),
	},
	{
		Name:   "Sentry 24.3.0 restarts Postgres with more connections, and adds a consumer",
		Source: "CHANGELOG.md of getsentry/self-hosted",
		Before: stack(
			proxyTo("web").with(func(p *part) { p.Nginx = append(p.Nginx, "proxy_buffering off;") }),
			sentryWeb, sentryWorker, store("db", 5432, 4).on("db").checked(), cache.checked()),
		After: stack(
			sentryWeb, sentryWorker, worker("spans", sql, redis).afterHealthy(), proxyTo("web"),
			store("db", 5432, 4).on("db").checked().with(func(p *part) { p.KeepsImage = true })),
		Pages: pages(home),
	},
	{
		Name:   "Plane 0.15 adds a migrator, for which the API and the worker wait",
		Source: "makeplane/plane#3861",
		Before: stack(
			proxy("/ web:8080", "/api/ api:8080"), server("web", 1), server("api", 2, sql, redis), worker("worker", sql, redis),
			database, cache),
		After: stack(
			server("api", 2, sql, redis).afterMigration(), worker("worker", sql, redis).afterMigration(), server("web", 1),
			worker("migrator", sql).with(func(p *part) { p.Lifetime, p.Migrates = seconds(15), true })),
		Pages: pages(home, page("/api/users")),
	},
	{
		Name:   "Mastodon 4.3 gives the streaming server its own image",
		Source: "mastodon/mastodon#32437 and its docker-compose.yml",
		Before: append(stack(proxy("/ web:8080", "/api/v1/streaming streaming:8080"), database, cache), stack(mastodon...)...),
		After:  stack(mastodon...),
		Pages:  pages(home, page("/api/v1/streaming")),
	},
	{
		Name:   "Synapse 1.67 replaces its replication listener with Redis",
		Source: "the release notes of matrix-org/synapse v1.66.0",
		Before: stack(
			proxy("/ main:8080", "/sync sync:8080"), database,
			server("main", 4, sql).checked().and(healthy.Listener{Port: 9092, Protocol: healthy.TCP, Delay: seconds(4)}),
			server("sync", 4, sql).checked().polling("main:9092").replicated(2)),
		After: stack(
			server("main", 4, sql).checked().polling(redis), server("sync", 4, sql).checked().polling(redis).replicated(2), cache),
		Pages: pages(home, page("/sync")),
	},
	{
		Name:   "Immich 1.118 moves its port behind the proxy, and removes an endpoint",
		Source: "immich-app/immich#13185 and simulot/immich-go#511",
		Before: stack(
			proxy("/ server:3001"), server("server", 3, sql, redis).listeningOn(3001).on("upload").checked(),
			server("learning", 3), database, cache),
		After: stack(
			server("server", 3, sql, redis).listeningOn(2283).on("upload").checked().
				responding(healthy.Statuses{"/api/server-info/ping": http.StatusNotFound}),
			proxy("/ server:2283"), server("learning", 3)),
		Pages: pages(home, removedPage("/api/server-info/ping", 2)),
	},
	{
		Name:   "Immich 1.88 removes the proxy and the web service, and publishes the server",
		Source: "alexbelgium/hassio-addons#1084 and JamesTurland/JimsGarage#51",
		Before: stack(
			proxy("/ web:8080", "/api/ server:3001"), server("web", 1), server("server", 3, sql).listeningOn(3001),
			worker("microservices", sql), database),
		After:   stack(server("server", 3, sql).listeningOn(3001).public(site), worker("microservices", sql)),
		Removed: []string{"proxy", "web"},
		Pages:   pages(home, page("/api/assets")),
	},
	{
		Name:   "authentik 2025.10 removes Redis",
		Source: "its release notes in goauthentik/authentik",
		Before: stack(
			server("server", 6, sql, redis).public(site).checked().afterHealthy(),
			worker("worker", sql, redis).checked().afterHealthy(), database.checked(), cache.checked()),
		After: stack(
			server("server", 6, sql).public(site).checked().afterHealthy(), worker("worker", sql).checked().afterHealthy()),
		Removed: []string{"redis"},
		Pages:   pages(home),
	},
	{
		Name:   "Vaultwarden 1.31.0 drops its WebSocket port",
		Source: "dani-garcia/vaultwarden#4024",
		Before: stack(
			proxy("/ app:8080", healthy.WebSocketPath+" app:3012"),
			server("app", 1).on("data").checked().and(healthy.Listener{Port: 3012, Delay: seconds(1)})),
		After: stack(server("app", 1).on("data").checked(), proxyTo("app")),
		Pages: pages(home, healthy.Endpoint{Name: site, Protocol: healthy.WebSocket, Interval: seconds(2)}),
	},
	{
		Name:   "Prometheus 3 redirects to another page, after it has replayed its log",
		Source: "prometheus/prometheus#15006 and #17429; the replay and the redirect of /graph are assumed",
		Before: stack(proxyTo("prometheus"), prometheus.redirecting("/graph", healthy.Statuses{"/": http.StatusFound})),
		After:  stack(prometheus.redirecting("/query", healthy.Statuses{"/": http.StatusFound, "/graph": http.StatusFound})),
		Pages:  pages(home, page("/graph")),
	},
	{
		Name:   "Gitea 1.15 moves its static files, which open tabs still request",
		Source: "go-gitea/gitea#16779 and #16292",
		Before: stack(proxyTo("app"), server("app", 2, sql).on("data"), database),
		After: stack(server("app", 2, sql).on("data").
			responding(healthy.Statuses{"/css/index.css": http.StatusNotFound, "/js/index.js": http.StatusNotFound})),
		Pages: pages(home, removedPage("/css/index.css", 1), removedPage("/js/index.js", 1)),
	},
	{
		Name:   "Data Stewardship Wizard 3.21 changes the target of a published port",
		Source: "ds-wizard/ds-wizard#271",
		Before: stack(
			server("client", 0).listeningOn(80).public(site), server("server", 2, sql).public("api"), worker("documents", sql),
			database),
		After: stack(server("client", 0).public(site), server("server", 2, sql).public("api"), worker("documents", sql)),
		Pages: pages(home, healthy.Endpoint{Name: "api", Path: "/"}),
	},
}
