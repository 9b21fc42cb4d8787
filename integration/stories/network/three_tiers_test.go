package network

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// applicationImage returns an image that serves one page on port 8080. The page increments a counter in
// redis at "cache", queries PostgreSQL at "db" and prints HOSTNAME COUNT SUM.
func applicationImage() pack.Image {
	image := pack.Redis("application:latest")
	image.Packages = append(image.Packages, "postgresql-client", "busybox-static")
	image.Files = append(image.Files,
		pack.File{Path: "/www/cgi-bin", Mode: fs.ModeDir | 0o755},
		pack.File{Path: "/www/cgi-bin/page", Mode: 0o755, Content: `#!/bin/sh
printf 'Content-Type: text/plain\r\n\r\n'
echo "$(hostname) $(redis-cli -h cache incr visits) $(/usr/lib/postgresql/*/bin/psql -h db -U postgres -tAc 'select 40 + 2')" 2>&1
`})
	image.Config = v1.Config{Cmd: []string{"busybox", "httpd", "-f", "-p", "8080", "-h", "/www"}, Env: image.Config.Env}
	return image
}

// proxyImage returns an nginx image that proxies every request to the service "app".
func proxyImage() pack.Image {
	image := pack.Nginx("front:latest")
	for i, f := range image.Files {
		if f.Path == "/etc/nginx/nginx.conf" {
			image.Files[i].Content = strings.Replace(f.Content, "    location = /whoami",
				"    resolver 127.0.0.11 valid=1s;\n    set $app app;\n    location / { proxy_pass http://$app:8080/cgi-bin/page; }\n    location = /whoami", 1)
		}
	}
	return image
}

// TestThreeTiers covers the main use case for networks. nginx reaches the application, and the
// application reaches redis and PostgreSQL, all by name. nginx must not reach the databases.
func TestThreeTiers(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 2, 1)
	first, second := c.Nodes[0], c.Nodes[1]
	for _, image := range []pack.Image{proxyImage(), applicationImage(), pack.Redis("redis:latest"), pack.Postgres("postgres:latest")} {
		c.Load(image)
	}
	for _, args := range [][]string{
		{"network", "create", "outer"},
		{"network", "create", "--internal", "inner"},
		{"service", "create", "-q", "--name", "cache", "--network", "inner", "redis:latest"},
		{"service", "create", "-q", "--name", "postgres", "--network", "name=inner,alias=db", "postgres:latest"},
		{"service", "create", "-q", "--name", "app", "--network", "outer", "--network", "inner", "--replicas", "2", "application:latest"},
		{"service", "create", "-q", "--name", "web", "--network", "outer", "--replicas", "2", "-p", "8111:80", "front:latest"},
	} {
		first.MustMuster(args...)
	}
	page := func() error {
		for _, node := range c.Nodes {
			resp, err := c.Clients[0].Get(fmt.Sprintf("http://%s:8111/", node.Addr))
			if err != nil {
				return err
			}
			if fields := strings.Fields(resp); len(fields) != 3 || fields[2] != "42" {
				return fmt.Errorf("through %s the page is %q", node.Name, resp)
			}
		}
		return nil
	}
	c.Eventually("the page from all tiers", 60*time.Second, page)

	web := c.Inside(second, "nginx: master")
	expectFailure := func(desc string, args ...string) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		if out, err := web.Run(ctx, args[0], args[1:]...); err == nil || ctx.Err() != nil {
			t.Errorf("%s: %q (%v)", desc, out, errors.Join(err, ctx.Err()))
		}
	}
	expectFailure("the web server can resolve db", "busybox", "nslookup", "db", "127.0.0.11")
	for name, port := range map[string]string{"cache": "6379", "postgres": "5432"} {
		for _, address := range story.Addresses(c, name) {
			expectFailure("the web server reaches "+name, "busybox", "nc", "-w", "3", address, port)
		}
	}
	if out, err := web.Run(t.Context(), "busybox", "nslookup", "app", "127.0.0.11"); err != nil {
		t.Errorf("the web server cannot resolve app: %v: %s", err, out)
	}
}
