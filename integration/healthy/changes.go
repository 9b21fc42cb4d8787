package healthy

import (
	"net/http"
	"slices"
	"time"
)

// Changes returns a second table, of upgrades and configuration changes of real applications. Only their update is run.
// The ports and the central change are the application's. The timings and the clients are typical values.
//
// Muster only reads the traffic of routes. On other ports, HTTP therefore stands in for TLS and binary protocols, and
// Events for their long-lived connections. A new port of several replicas is probed at the full rate, because rare probes
// would reach an updated replica only by chance.
func Changes() []Workload {
	return slices.Concat(migrations, movedPorts, removedPorts, addedPorts, changedResponses, operatorChanges)
}

const (
	// minutes stands in for a start or migration that takes minutes or hours.
	minutes = 60 * time.Second

	stopFirst  = "stop-first"
	startFirst = "start-first"
)

var migrations = []Workload{
	{
		Name: "Vault is sealed after each restart", Replicas: 3, Order: stopFirst, Volume: true,
		Delay: minutes + 5*time.Second,
		First: open(2, 8200, 8201).at(routed(8200), routed(8200).path("/status").every(5)).checking(8200),
		Update: serve(after(2, 8200).warming(minutes, http.StatusServiceUnavailable, healthyPage),
			Listener{Port: 8201, Delay: minutes}),
	},
	{
		Name: "Prometheus replays its log", Replicas: 2, Order: stopFirst, Volume: true,
		Delay:  minutes + 30*time.Second,
		First:  open(2, 9090).at(routed(9090), internal(9090).every(1)).checking(9090),
		Update: serve(after(1, 9090).warming(minutes, http.StatusServiceUnavailable, healthyPage)),
	},
	{
		Name: "SonarQube waits for a manual migration", Interface: Stack, Replicas: 1, Order: stopFirst, Volume: true,
		First: serve(after(8, 9001).local(), after(15, 9000).warming(15*time.Second, http.StatusNotFound, healthyPage)).
			at(routed(9000), routed(9000).path("/batch").every(1), routed(9000).path("/submit").every(1),
				routed(9000).path("/status").every(5)).checking(9000),
		Update: serve(after(8, 9001).local(), after(15, 9000).warming(minutes, http.StatusFound, Statuses{
			HealthPath: http.StatusOK, "/status": http.StatusOK,
			"/batch": http.StatusNotFound, "/submit": http.StatusServiceUnavailable,
		})),
	},
	{
		Name: "NiFi moves to HTTPS on another port", Replicas: 1, Order: stopFirst, Volume: true,
		First: serve(after(50, 8080), after(1, anyPort).local()).at(published(8080)),
		Update: serve(after(60, 8443).responding(http.StatusUnauthorized), after(1, anyPort).local()).
			at(published(8443)),
	},
	{
		Name: "Jellyfin migrates behind a 503 page", Interface: Stack, Replicas: 1, Order: stopFirst, Volume: true,
		First: open(15, 8096).at(routed(8096), routed(8096).over(WebSocket).every(2), published(8096)).checking(8096),
		Update: serve(after(2, 8096).warming(minutes, http.StatusServiceUnavailable, healthyPage).
			reopening(2 * time.Second)),
	},
	{
		Name: "Uptime Kuma migrates behind a 200 page", Replicas: 1, Order: stopFirst, Volume: true,
		First: serve(after(5, 3001).except("/", http.StatusFound)).
			at(routed(3001).path("/push"), routed(3001).every(5), routed(3001).over(WebSocket).every(2)).
			with(Check{Port: 3001, StartPeriod: minutes + 30*time.Second}),
		Update: serve(after(5, 3001).except("/", http.StatusFound).reopening(time.Second).
			warming(minutes, http.StatusNotFound, Statuses{HealthPath: http.StatusOK, "/": http.StatusOK})),
	},
	{
		Name: "Nextcloud upgrades before it listens", Interface: Stack, Replicas: 1, Order: stopFirst, Volume: true,
		First: serve(after(3, 80).except("/dav", http.StatusUnauthorized)).
			at(routed(80), routed(80).path("/dav").every(2)),
		Update: serve(Listener{Port: 80, Delay: minutes}.except("/dav", http.StatusUnauthorized)),
	},
	{
		Name: "Kibana stops everywhere and migrates", Interface: Stack, Replicas: 2, Order: stopFirst, AllAtOnce: true,
		NeedsOverride: true, First: kibana, Update: migratingKibana,
	},
	{
		Name: "Kibana declares its migration", Interface: Stack, Replicas: 2, Order: stopFirst, AllAtOnce: true,
		First: kibana.with(Check{Port: 5601, Readiness: true, StartPeriod: 2 * minutes}), Update: migratingKibana,
	},
}

var (
	kibana = serve(after(15, 5601).warming(3*time.Second, http.StatusServiceUnavailable, nil)).
		at(routed(5601), routed(5601).path("/status").every(10))
	migratingKibana = serve(after(15, 5601).warming(minutes, http.StatusServiceUnavailable, nil))
)

var movedPorts = []Workload{
	{
		Name: "Keycloak moves health and metrics to a new port", Replicas: 2, Order: stopFirst, AllAtOnce: true,
		First: open(20, 8080, 7800).at(routed(8080), internal(8080).path("/metrics").every(15)).checking(8080),
		Update: open(40, 7800, 9000).and(after(40, 8080).except("/metrics", http.StatusNotFound).
			except(HealthPath, http.StatusNotFound)).checking(9000),
	},
	{
		Name: "Immich moves its only port", Interface: Stack, Replicas: 1, Order: stopFirst, Volume: true,
		First: open(10, 3001).checking(3001).
			at(routed(3001), routed(3001).over(WebSocket).every(2), published(3001).named("app"), internal(3001).every(5)),
		Update: open(10, 2283).checking(2283).at(routed(2283), routed(2283).over(WebSocket).every(2),
			published(2283).named("app"), internal(3001).every(5).stale()),
	},
	{
		Name: "Consul moves TLS to another port", Replicas: 3, Order: stopFirst, Volume: true,
		First: open(5, 8300, 8301, 8302, 8500, 8502, 8600).checking(8500).
			at(routed(8500).over(LongPoll), internal(8502).over(Events).every(1)),
		Update: open(5, 8300, 8301, 8302, 8503, 8600).
			and(after(5, 8500).warming(2*time.Second, http.StatusInternalServerError, healthyPage)).
			at(routed(8500).over(LongPoll), internal(8502).over(Events).every(1).stale()),
	},
	{
		Name: "YOURLS moves to an unprivileged port", Replicas: 2, Order: startFirst,
		First: serve(after(2, 80).except("/link", http.StatusMovedPermanently)).
			at(routed(80).path("/link"), routed(80).every(1)),
		Update: serve(after(2, 8080).except("/link", http.StatusMovedPermanently)).
			at(routed(8080).path("/link"), routed(8080).every(1)),
	},
	{
		Name: "authentik replaces all ports", Interface: Stack, Replicas: 2, Order: startFirst,
		First: open(3, 4180, 4443).at(routed(4180)),
		Update: open(3, 9443, 9300).and(after(3, 9000).responding(http.StatusFound)).
			at(routed(9000), internal(9300)),
	},
	{
		Name: "APISIX moves its admin API to a new port", Replicas: 3, Order: startFirst,
		First: open(3, 9080, 9443).with(Check{Port: 9080, Protocol: TCP}).
			at(published(9080), published(9080).path("/admin").every(10), published(9443)),
		Update: open(3, 9443, 9180).and(after(3, 9080).except("/admin", http.StatusNotFound)),
	},
	{
		Name: "Jaeger splits its admin port", Replicas: 1, Order: startFirst,
		First: open(2, 16686, 4317, 4318, 9411, 14269).checking(14269).
			at(routed(16686), internal(4317).over(Events).every(1), internal(4318), internal(14269).every(15)),
		Update: open(2, 16686, 4317, 4318, 9411, 13133, 8888).checking(13133).
			at(routed(16686), internal(4317).over(Events).every(1), internal(4318), internal(14269).every(15).stale()),
	},
	{
		Name: "Tempo moves an internal port", Replicas: 1, Order: stopFirst, Volume: true,
		First: open(2, 9095, 4317, 4318).and(after(2, 3100).warming(15*time.Second, http.StatusOK, unhealthyPage)).
			at(internal(4317), internal(3100).every(1)).checking(3100),
		Update: open(2, 9095, 4317, 4318).and(after(2, 3200).warming(15*time.Second, http.StatusOK, unhealthyPage)).
			at(internal(4317), internal(3100).every(1).stale()).checking(3200),
	},
}

var removedPorts = []Workload{
	{
		Name: "Kafka closes its plaintext listener", Interface: Stack, Replicas: 3, Order: stopFirst, Volume: true,
		First:  open(15, 9091, 9092).at(internal(9092).over(Events)).with(Check{Port: 9092, Protocol: TCP}),
		Update: open(15, 9092),
	},
	{
		// The port check objects if the admin page's client calls during the monitor period.
		Name: "InfluxDB drops an admin page that stays published", Interface: Stack, Replicas: 1, Order: stopFirst,
		Volume: true, NeedsOverride: true,
		First:  open(20, 8086, 8083, 8088).at(published(8086), published(8083).every(30)),
		Update: open(20, 8086).and(after(20, 8088).local()).at(published(8086), published(8083).every(30).stale()),
	},
	{
		Name: "Vaultwarden drops its WebSocket port", Replicas: 1, Order: stopFirst, Volume: true,
		First: open(2, 80, 3012).checking(80).
			at(routed(80), routed(3012).named("hub").over(WebSocket).every(1), internal(3012).over(WebSocket).every(2)),
		Update: open(2, 80).
			at(routed(80), routed(80).over(WebSocket).every(1), internal(3012).over(WebSocket).every(2).stale()),
	},
	{
		Name: "OpenTelemetry Collector drops an unused port", Interface: Stack, Replicas: 3, Order: startFirst,
		First: open(2, 4317, 4318, 8888, 13133, 55680, 55681).
			at(internal(4317).over(Events).every(1), internal(4318), internal(8888).every(15)),
		Update: open(2, 4317, 4318, 8888, 13133, 55681),
	},
	{
		Name: "Synapse drops a port that its workers use", Replicas: 1, Order: stopFirst, Volume: true,
		First: open(10, 8008, 9092, 9093).checking(8008).
			at(routed(8008), routed(8008).over(LongPoll).every(1), internal(9092).over(Events).every(1)),
		Update: open(10, 8008, 9093).
			at(routed(8008), routed(8008).over(LongPoll).every(1), internal(9092).over(Events).every(1).stale()),
	},
	{
		Name: "ZooKeeper drops its admin server", Replicas: 3, Order: stopFirst, Volume: true,
		First:  open(4, 2181, 3888, 8080).and(zooKeeperLeader).at(internal(2181).over(Events)).checking(2181),
		Update: open(4, 2181, 3888).and(zooKeeperLeader),
	},
	{
		Name: "Traefik closes its insecure dashboard", Replicas: 2, Order: stopFirst,
		First: open(1, 80, 443, 8080).at(published(80), published(443), published(8080).every(5)),
		Update: open(1, 80).and(after(1, 443).except("/dashboard", http.StatusUnauthorized)).
			at(published(80), published(443), published(443).path("/dashboard").every(5)),
	},
}

var zooKeeperLeader = Listener{Port: 2888, Delay: 4 * time.Second, Locked: true}

var addedPorts = []Workload{
	{
		Name: "RabbitMQ adds a metrics port", Replicas: 3, Order: stopFirst, Volume: true,
		First: open(3, 4369, 25672).and(after(20, 5672), after(20, 15672)).with(Check{Port: 25672, Protocol: TCP}).
			at(internal(5672).over(Events).every(1), routed(15672).every(1)),
		Update: open(3, 4369, 25672).and(after(20, 5672), after(20, 15672), after(20, 15692)).
			at(internal(5672).over(Events).every(1), routed(15672).every(1), internal(15692)),
	},
	{
		Name: "Frigate adds a port with a login", Interface: Stack, Replicas: 1, Order: stopFirst, Volume: true,
		NeedsOverride: true,
		First: open(3, 8554, 8555).and(after(3, 5000).warming(12*time.Second, http.StatusInternalServerError, nil)).
			at(routed(5000), internal(5000).every(1), published(8554).over(Events).every(2), published(8555).unused()).
			checking(5000),
		Update: open(3, 8554, 8555).and(after(3, 5000).warming(27*time.Second, http.StatusInternalServerError, nil),
			after(3, 8971).warming(27*time.Second, http.StatusInternalServerError, nil).responding(http.StatusUnauthorized)).
			at(routed(8971), internal(5000).every(1), published(8554).over(Events).every(2), published(8555).unused()),
	},
	{
		Name: "MinIO redirects browsers to a console port", Replicas: 1, Order: stopFirst, Volume: true,
		First: serve(minIO).at(minIOClients...).checking(9000),
		Update: serve(minIO.except("/console", http.StatusTemporaryRedirect), after(3, 9001)).
			at(append(slices.Clone(minIOClients), published(9001).every(2))...),
	},
	{
		Name: "Gitea requires TLS and adds a redirect port", Replicas: 1, Order: stopFirst, Volume: true,
		First: serve(after(1, 22), after(5, 3000)).at(published(22).every(1), published(3000)).checking(3000),
		Update: serve(after(1, 22), after(5, 3000).responding(http.StatusBadRequest),
			after(5, 3080).responding(http.StatusFound)).at(published(22).every(1), published(3000), published(3080).unused()),
	},
	{
		Name: "Pi-hole replaces its web server", Interface: Stack, Replicas: 1, Order: stopFirst, Volume: true,
		First: open(8, 53, 80).and(after(8, 53).udp(), after(8, 4711).local()).with(Check{Port: 53, Protocol: TCP}).
			at(piHoleClients...),
		Update: open(20, 53, 443).and(after(20, 53).udp(), after(20, 80).except("/api.php", http.StatusBadRequest)).
			at(append(slices.Clone(piHoleClients), published(443).unused())...),
	},
}

var (
	minIO        = after(3, 9000).except("/missing", http.StatusNotFound)
	minIOClients = []Endpoint{
		published(9000), published(9000).path("/console").every(2), internal(9000).path("/missing").every(1),
	}
	piHoleClients = []Endpoint{
		published(53).named("dns").over(UDP), published(53).every(2), published(80).path("/api.php").every(5),
	}
)

var changedResponses = []Workload{
	{
		Name: "Airflow moves its API and health path", Interface: Stack, Replicas: 2, Order: stopFirst, AllAtOnce: true,
		First: open(30, 8080).checking(8080).at(routed(8080), routed(8080).path("/v1").every(1),
			routed(8080).path("/health").every(10), internal(8080).every(1)),
		Update: serve(after(20, 8080).except("/v1", http.StatusNotFound).except("/health", http.StatusNotFound)),
	},
	{
		Name: "Elasticsearch requires credentials", Replicas: 1, Order: stopFirst, Volume: true,
		First:  serve(after(20, 9300), after(25, 9200)).at(internal(9200)).checking(9200),
		Update: serve(after(20, 9300), after(25, 9200).responding(http.StatusUnauthorized)),
	},
	{
		Name: "Odoo replaces long polls with WebSockets", Interface: Stack, Replicas: 1, Order: stopFirst, Volume: true,
		First: serve(after(3, 8069), after(6, 8072)).at(routed(8069), routed(8072).named("bus").over(LongPoll).every(1)),
		Update: serve(after(3, 8069).warming(20*time.Second, 0, nil).except(PollPath, http.StatusNotFound), after(6, 8072)).
			at(routed(8069), routed(8069).over(LongPoll).every(2), routed(8072).named("bus").over(WebSocket).every(1)),
	},
	{
		Name: "Sonarr requires a login", Replicas: 1, Order: stopFirst, Volume: true,
		First: open(10, 8989).
			at(routed(8989), routed(8989).path("/api").every(1), internal(8989).path("/api").every(1)),
		Update: serve(after(20, 8989).except("/", http.StatusUnauthorized)),
	},
	{
		Name: "Grafana redirects to its base path", Interface: Stack, Replicas: 2, Order: startFirst,
		First:  open(5, 3000).at(routed(3000).path("/grafana"), internal(3000).path("/search").every(1)).checking(3000),
		Update: serve(after(5, 3000).except("/search", http.StatusMovedPermanently)),
	},
	{
		Name: "Alertmanager removes an API version", Replicas: 3, Order: stopFirst, Volume: true,
		First: open(2, 9093, 9094).checking(9093).
			at(internal(9093), internal(9093).path("/v1").every(1), routed(9093).every(2)),
		Update: open(2, 9094).and(after(2, 9093).except("/v1", http.StatusGone)),
	},
	{
		Name: "Umami renames the paths that most clients request", Interface: Stack, Replicas: 1, Order: stopFirst,
		First: open(10, 3000).at(routed(3000).path("/collect")),
		Update: serve(after(10, 3000).except("/collect", http.StatusNotFound)).
			at(routed(3000).path("/collect"), routed(3000).path("/send").every(2)),
	},
	{
		Name: "ingress-nginx reports fewer metrics", Replicas: 2, Order: startFirst,
		First: open(10, 443, 8443, 10254).checking(10254).
			and(after(10, 80).except("/missing", http.StatusNotFound).except("/down", http.StatusBadGateway)).
			at(published(80), published(443), published(80).path("/missing").every(3),
				published(80).path("/down").every(5), internal(10254).every(30)),
	},
	{
		Name: "Mattermost moves under a base path", Replicas: 1, Order: stopFirst, Volume: true,
		First:  open(10, 8065).at(routed(8065), routed(8065).over(WebSocket).every(1)).checking(8065),
		Update: serve(after(12, 8065).responding(http.StatusFound)).at(routed(8065), routed(8065).path("/tab").every(1)),
	},
	{
		Name: "Gotenberg renames all paths", Interface: Stack, Replicas: 3, Order: startFirst,
		First: serve(after(3, 9222), after(3, 3000).except("/forms", http.StatusNotFound)).checking(3000).
			at(internal(3000).path("/convert")),
		Update: serve(after(1, 3000).except("/convert", http.StatusNotFound)).
			at(internal(3000).path("/convert"), internal(3000).path("/forms")),
	},
	{
		Name: "Chroma removes the API version of its monitor", Replicas: 1, Order: stopFirst, Volume: true,
		First:  open(5, 8000).at(internal(8000), internal(8000).path("/v1").every(10)).checking(8000),
		Update: serve(after(1, 8000).except("/v1", http.StatusGone)),
	},
	{
		Name: "Mastodon restarts with cold caches", Interface: Stack, Replicas: 1, Order: stopFirst, Volume: true,
		First: serve(after(15, 3000).except("/deleted", http.StatusGone)).checking(3000).
			at(routed(3000), routed(3000).path("/inbox"), routed(3000).path("/deleted").every(1), published(3000).unused()),
		Update: serve(after(15, 3000).except("/deleted", http.StatusGone).warming(3*time.Second, 0, nil)),
	},
}
