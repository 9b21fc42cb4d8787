package bench

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/integration/dockercli"
	"github.com/muster/muster/integration/nodes/fleet"
)

// BenchmarkDockerLists measures the Engine API with 1,000 services, each with a pending task:
// requests per second, the daemon's memory before and after 10,000 more requests, and "docker
// service ls" against "muster service ls". The uncached figure is the cost of a list after a cluster change.
func BenchmarkDockerLists(b *testing.B) {
	manager := fleet.Start(b, 1, 1).Nodes[0]
	socket := filepath.Join(manager.RunDir(), "docker.sock")
	docker := dockercli.New(b, socket)
	client := socketClient(b, socket)
	createPending(b, client, 1000)
	get := func(n int, path func(i int) string) float64 {
		return rate(b, n, func(i int) (*http.Response, error) { return client.Get("http://docker/" + path(i)) })
	}
	daemon, err := manager.Process("muster", "daemon")
	if err != nil {
		b.Fatal(err)
	}

	lists := []string{"services", "tasks"}
	for _, list := range lists {
		b.ReportMetric(get(30, func(i int) string { return fmt.Sprint(list, "?uncached=", i) }), list+"-uncached/s")
	}
	b.ReportMetric(get(1000, func(i int) string {
		return "tasks?filters=" + url.QueryEscape(fmt.Sprintf(`{"service":["s%03d"]}`, i))
	}), "tasks-of-one-uncached/s")
	b.ReportMetric(rss(b, daemon.PID), "before-MB")
	for _, list := range lists {
		b.ReportMetric(get(5000, func(int) string { return list }), list+"/s")
	}
	b.ReportMetric(rss(b, daemon.PID), "after-MB")

	var ours, uncached, cached []time.Duration
	for i := range 7 {
		manager.MustMuster("node", "update", "--label-add", fmt.Sprint("round=", i), manager.Name)
		ours = append(ours, timed(func() { manager.MustMuster("service", "ls") }))
		uncached = append(uncached, timed(func() { docker.Must(b, "service", "ls") }))
		cached = append(cached, timed(func() { docker.Must(b, "service", "ls") }))
	}
	report(b, "muster-ls-s", ours)
	report(b, "docker-ls-uncached-s", uncached)
	report(b, "docker-ls-s", cached)
}

// socketClient returns a client of the Engine API.
func socketClient(b *testing.B, socket string) *http.Client {
	b.Helper()
	client := &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}}
	b.Cleanup(client.CloseIdleConnections)
	return client
}

// createPending creates n services. Each has one task, which stays pending until there is a worker.
func createPending(b *testing.B, client *http.Client, n int) {
	b.Helper()
	rate(b, n, func(i int) (*http.Response, error) {
		const spec = `{"Name":"s%03d","TaskTemplate":{"ContainerSpec":{"Image":"app:1@sha256:%064d"},"Placement":{"Constraints":["node.role==worker"]}}}`
		return client.Post("http://docker/services/create", "application/json", strings.NewReader(fmt.Sprintf(spec, i, i)))
	})
}

// rate makes n requests, two at a time, and returns the requests per second.
func rate(b *testing.B, n int, request func(i int) (*http.Response, error)) float64 {
	b.Helper()
	var group errgroup.Group
	group.SetLimit(http.DefaultMaxIdleConnsPerHost)
	start := time.Now()
	for i := range n {
		group.Go(func() error {
			response, err := request(i)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			if response.StatusCode >= http.StatusBadRequest {
				return fmt.Errorf("%s: %s", response.Request.URL, response.Status)
			}
			_, err = io.Copy(io.Discard, response.Body)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		b.Fatal(err)
	}
	return float64(n) / time.Since(start).Seconds()
}
