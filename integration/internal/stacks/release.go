package stacks

import (
	"fmt"
	"strings"
)

// The services of a stack.
const (
	proxy   = "proxy"
	api     = "api"
	worker  = "worker"
	migrate = "migrate"
	db      = "db"
)

// replicas has the services that keep running.
var replicas = map[string]int{proxy: 1, api: 2, worker: 1, db: 1}

// release is one version of the Compose file.
type release struct {
	code, database, proxy, shared int
	fault                         Fault
}

var firstRelease = release{code: 1, database: 1, proxy: 1, shared: 1}

// version describes the settings that reach one service.
func (r release) version(part string) string {
	switch part {
	case proxy:
		return fmt.Sprint("config ", r.proxy)
	case db:
		return fmt.Sprintf("database %d, shared %d", r.database, r.shared)
	}
	return fmt.Sprintf("code %d, shared %d", r.code, r.shared)
}

// composeTemplate keeps the database and the migration on node1, which no row harms. The API has no health check, so
// only muster's guards can detect its faults. Each container has an init process, whose environment stays readable.
const composeTemplate = `
x-shared: &shared {STACK: <stack>, SHARED: "<shared>", JOURNAL: "<journal>"}
x-pinned: &pinned {constraints: [node.hostname==node1]}
x-deadline: &deadline {progress_deadline: <deadline>}
services:
  proxy:
    image: nginx:latest
    init: true
    environment: {STACK: <stack>, PART: proxy}
    configs: [{source: proxy, target: /etc/nginx/nginx.conf}]
    depends_on: [api]
    deploy:
      placement: *pinned
      update_config: {order: start-first, failure_action: <action>}
    x-muster:
      routes: [{host: <stack>.test, port: 80, tls: "off"}]
  api:
    image: app:<code>
    init: true
    environment: {<<: *shared, PART: api}
    depends_on: {migrate: {condition: service_completed_successfully}}
    deploy:
      replicas: 2
      update_config: {order: start-first, failure_action: <action>}
    x-muster: {update_config: *deadline}
  worker:
    image: app:<code>
    init: true
    environment: {<<: *shared, PART: worker}
    depends_on: {db: {condition: service_healthy}}
    deploy:
      update_config: {failure_action: <action>}
  migrate:
    image: app:<code>
    init: true
    environment: {<<: *shared, PART: migrate}
    restart: "no"
    depends_on: {db: {condition: service_healthy}}
    deploy: {placement: *pinned}
  db:
    image: postgres:latest
    init: true
    environment: {<<: *shared, PART: db, DATABASE: "<database>", PGPORT: "<port>", POSTGRES_INITDB_ARGS: --no-sync}
    volumes: ["db:/var/lib/postgresql/data"]
    healthcheck:
      test: /usr/lib/postgresql/*/bin/pg_isready -h 127.0.0.1 -U postgres
      start_period: 5m
      start_interval: 1s
    deploy:
      placement: *pinned
      update_config: {failure_action: <action>}
volumes: {db: {}}
configs:
  proxy:
    content: |
      # config <proxy>
      pid /run/nginx.pid;
      error_log /dev/stderr;
      events {}
      http {
        access_log off;
        server { listen 80; location / { proxy_pass http://api:8080; } }
      }
`

// composeFile returns the stack's file for a release.
func (s *stack) composeFile(r release) string {
	port, deadline := "5432", "10m"
	if r.fault == DatabaseCrashes {
		port = "invalid"
	}
	if r.fault == APIOnLocalhost { // the port check may wait until the deadline
		deadline = "30s"
	}
	return strings.NewReplacer(
		"<stack>", s.name, "<journal>", s.journal.url, "<action>", s.row.failureAction(), "<port>", port, "<deadline>", deadline,
		"<code>", fmt.Sprint(r.code), "<database>", fmt.Sprint(r.database), "<proxy>", fmt.Sprint(r.proxy), "<shared>", fmt.Sprint(r.shared),
	).Replace(composeTemplate)
}
