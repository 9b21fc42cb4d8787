package healthy

import (
	"net/http"
	"time"
)

var protocols = []Workload{
	{Name: "long polls with clients that leave", Replicas: 3, RollsBack: true, First: speaking(LongPoll, Routed)},
	{Name: "server-sent events", Replicas: 2, First: speaking(Events, Routed)},
	{Name: "WebSockets", Replicas: 2, First: speaking(WebSocket, Routed)},
	{Name: "gRPC behind a route", Replicas: 2, First: speaking(GRPC, Routed)},
	{
		Name: "gRPC with a gRPC readiness probe", Interface: Kubernetes, Replicas: 2,
		First: speaking(GRPC, Published).with(Check{Port: MainPort, Protocol: GRPC, Readiness: true}),
	},
	{Name: "UDP only", Replicas: 2, First: speaking(UDP, Published)},
	{
		Name: "UDP and TCP on one port", Interface: Stack, Replicas: 1,
		First: serve(Listener{Port: 53, Protocol: UDP}, Listener{Port: 53, Protocol: TCP}).at(
			Endpoint{Name: "udp", Access: Published, Port: 53, Protocol: UDP},
			Endpoint{Name: "tcp", Access: Published, Port: 53, Protocol: TCP}),
	},
	{
		Name: "database with a TCP health check", Interface: Stack, Replicas: 1,
		First: speaking(TCP, ByName).with(Check{Port: MainPort, Protocol: TCP}),
	},
}

var (
	slowStart = Listener{Port: MainPort, Delay: 15 * time.Second}
	startPage = Listener{Port: MainPort, WarmUp: 2 * time.Second, WarmUpStatus: http.StatusOK, Gap: 4 * time.Second}
)

var starts = []Workload{
	{Name: "slow start", Replicas: 2, First: serve(slowStart).at(route)},
	{Name: "slow start of the only replica", Replicas: 1, First: serve(slowStart).at(webPort)},
	{
		Name: "slow start with a health check", Replicas: 1, Order: "start-first",
		First: serve(slowStart).at(route).with(healthCheck),
	},
	{Name: "metrics port long before the main port", Replicas: 2, First: serve(metrics, slowStart).at(scraped, webPort)},
	{Name: "start that becomes slow", Replicas: 2, First: site, Update: serve(slowStart)},
	{
		Name: "503 during the warm-up", Replicas: 2, RollsBack: true,
		First: serve(warmingUp(http.StatusServiceUnavailable, 5*time.Second)).at(route),
	},
	{
		Name: "502 during a long warm-up", Interface: Stack, Replicas: 2,
		First: serve(warmingUp(http.StatusBadGateway, 15*time.Second)).at(route),
	},
	{
		Name: "500 during the warm-up", Replicas: 2, RollsBack: true,
		First: serve(warmingUp(http.StatusInternalServerError, 4*time.Second)).at(route),
	},
	{Name: "404 during the warm-up", Replicas: 2, First: serve(warmingUp(http.StatusNotFound, 5*time.Second)).at(route)},
	{
		Name: "503 during the warm-up of the only replica", Replicas: 1, Short: true,
		First: serve(warmingUp(http.StatusServiceUnavailable, 5*time.Second)).at(route),
	},
	{
		Name: "warm-up with a readiness probe", Interface: Kubernetes, Replicas: 2,
		First: serve(warmingUp(http.StatusServiceUnavailable, 5*time.Second)).at(route).with(readinessCheck),
	},
	{
		Name: "warm-up without a readiness probe", Interface: Kubernetes, Replicas: 2,
		First: serve(warmingUp(http.StatusServiceUnavailable, 5*time.Second)).at(route),
	},
	{Name: "start page that closes and reopens its port", Replicas: 2, First: serve(startPage).at(route)},
	{Name: "accepts connections before it has booted", Replicas: 2, First: serve(warmingUp(0, 8*time.Second)).at(route)},
}

var (
	lockedAdmin = Listener{Port: adminPort, Locked: true}
	lockedWeb   = Listener{Port: MainPort, Locked: true}
)

var elections = []Workload{
	{Name: "leader election", Replicas: 2, First: serve(web, lockedAdmin).at(webPort, adminEndpoint)},
	{Name: "active and passive", Replicas: 2, First: serve(lockedWeb).at(webPort)},
	{
		Name: "active and passive with a health check", Interface: Stack, Replicas: 2,
		First: serve(metrics, lockedWeb).at(route).with(Check{Port: metricsPort}),
	},
	{
		Name: "controller that is ready before its election", Interface: Kubernetes, Replicas: 1, Short: true,
		First: serve(metrics, lockedWeb).at(webPort).with(Check{Port: metricsPort, Readiness: true}),
	},
}

var ports = []Workload{
	{
		Name: "debug port that is turned off", Replicas: 1, Short: true,
		First: serve(web, Listener{Port: debugPort, Protocol: TCP}).at(
			webPort, Endpoint{Name: "debug", Access: Published, Port: debugPort, Unused: true}),
		Update: serve(web),
	},
	{
		Name: "metrics port that only the second version opens", Replicas: 1,
		First: serve(web).at(webPort, notScraped), Update: serve(web, metrics),
	},
	{
		Name: "metrics port that moves to localhost", Interface: Stack, Replicas: 2,
		First: serve(web, metrics).at(route, notScraped), Update: serve(web, Listener{Port: metricsPort, Loopback: true}),
	},
	{
		Name: "listener that moves behind a service name", Replicas: 1,
		First:  speaking(TCP, ByName),
		Update: serve(Listener{Port: 6380, Protocol: TCP}).at(Endpoint{Name: "api", Access: ByName, Port: 6380, Protocol: TCP}),
	},
	{
		Name: "listener that moves with its published port", Replicas: 2,
		First:  serve(web).at(webPort),
		Update: serve(Listener{Port: 3000}).at(Endpoint{Name: webPort.Name, Access: Published, Port: 3000}),
	},
	{
		Name: "listener that moves with its route", Interface: Stack, Replicas: 2,
		First: site, Update: serve(Listener{Port: 3000}).at(Endpoint{Name: route.Name, Port: 3000}),
	},
	{
		Name: "port that is removed with its listener", Replicas: 2,
		First: serve(web, admin).at(route, adminEndpoint), Update: site,
	},
	{
		Name: "port that is added to a Service", Interface: Kubernetes, Replicas: 2,
		First: site, Update: serve(web, metrics).at(route, scraped),
	},
	{
		Name: "several ports", Interface: Stack, Replicas: 3, Short: true,
		First: serve(web, admin, metrics).at(route, adminEndpoint, scraped),
	},
	{Name: "published port that never opens", Replicas: 1, First: serve(web).at(webPort, notScraped)},
}

var (
	brokenPage  = Listener{Port: MainPort, Paths: Statuses{brokenRoute.Path: http.StatusInternalServerError}}
	brokenRoute = Endpoint{Name: "report", Port: MainPort, Path: "/report"}
)

var responses = []Workload{
	{Name: "page that always responds with 500", Replicas: 3, First: serve(brokenPage).at(route, brokenRoute)},
	{
		Name: "undo to a version with a broken page", Interface: Kubernetes, Replicas: 2, UndoNeedsOverride: true,
		First: serve(brokenPage).at(route, brokenRoute), Update: serve(web),
	},
	{Name: "login wall", Replicas: 2, First: serve(responding(http.StatusUnauthorized)).at(route)},
	{Name: "redirect to a login page", Replicas: 2, First: site, Update: serve(responding(http.StatusFound))},
	{
		Name: "maintenance page", Replicas: 2, NeedsOverride: true,
		First: site, Update: serve(responding(http.StatusServiceUnavailable)),
	},
	{Name: "slow responses", Replicas: 2, First: serve(Listener{Port: MainPort, Latency: 2 * time.Second}).at(route)},
}

var workers = []Workload{
	{Name: "worker without ports", Replicas: 2},
	{Name: "worker from the image of a web server", Interface: Stack, Replicas: 2},
	{Name: "worker in a Deployment", Interface: Kubernetes, Replicas: 2},
	{Name: "worker that exits by design", Replicas: 1, First: Version{Lifetime: 45 * time.Second}},
	{Name: "worker that finishes its job before it stops", Replicas: 1, First: Version{Shutdown: 4 * time.Second}},
}

var settings = []Workload{
	{Name: "one replica", Replicas: 1, First: serve(web).at(route, webPort)},
	{Name: "one replica with start-first", Replicas: 1, Order: "start-first", First: site},
	{Name: "three replicas with stop-first", Replicas: 3, Order: "stop-first", First: site.with(healthCheck)},
	{Name: "readiness check that is added", Replicas: 2, First: site, Update: Version{Check: readinessCheck}},
	{Name: "global service", First: serve(web).at(route, webPort)},
	{Name: "Deployment that is recreated", Interface: Kubernetes, Replicas: 1, Order: "stop-first", First: site},
}
