package server

import (
	"github.com/muster/muster/internal/histogram"
	"github.com/muster/muster/internal/route/locality"
)

// The control socket speaks HTTP with JSON bodies.
const (
	// PathHosts takes an Update and returns a Status. It returns 409 if the update's base is not the current table.
	PathHosts = "/hosts"
	// PathWaiting blocks until requests wait for services that are scaled to zero, and returns the services' IDs.
	PathWaiting = "/waiting"
	// PathStats returns the RouteStats of all routes that have had a request.
	PathStats = "/stats"
	// PathSamples returns the traffic.v1.Sample messages of the service whose ID is the query.
	PathSamples = "/samples"
	// PathTraffic returns a list of routestats.v1.RouteTraffic for the duration in the parameter "window".
	PathTraffic = "/traffic"
	// PathTotals returns the routestats.Total of all routes that have had a request.
	PathTotals = "/totals"
	// PathHealth returns a Health.
	PathHealth = "/health"
	// ParamWithdrawn of PathHealth, if present, is "true" or "false" and decides the response of the health URL.
	ParamWithdrawn = "withdrawn"
	// ParamTest of PathHealth may name a route to connect to.
	ParamTest = "test"
)

// Health describes the proxy's connections to tasks.
type Health struct {
	// Unreachable names the routes that get no connections, if that applies to most services with requests.
	Unreachable []string
	// TestError is set if no task of the route in ParamTest has accepted a connection.
	TestError string
}

// Update changes the proxy's table.
type Update struct {
	// ID identifies the resulting table. Base is the ID of the table to change, or empty to replace any table.
	ID, Base string
	// Hosts are encoded dispatch.v1.MeshHost messages. Gone are the names of removed hosts.
	Hosts [][]byte
	Gone  []string
	// Excluded replaces the list of local tasks that must get no requests, although the hosts may still list them.
	Excluded []string
	// Trusted replaces the prefixes of the trusted proxies.
	Trusted []string
	// Self is the proxy's node. It applies only to Hosts.
	Self locality.Node
	// Index is the index of the proxy's node, or 0 if the data plane has no rules for relays.
	Index uint32
}

// Status is the response to an update.
type Status struct {
	PID int
	// ListenError is the reason why the proxy does not listen on all of its ports.
	ListenError string
}

// RouteStats counts the requests of one route since the proxy started or the route was added.
type RouteStats struct {
	Host, Path, Service string
	// Responses counts responses by the first digit of their status. Index 0 counts requests that the client canceled.
	Responses [6]uint64
	// Bytes is the size of the response bodies.
	Bytes    uint64
	Duration histogram.Counts
}
