package bench

import (
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// polledService is a format string. Its arguments are the service's number and its replica count.
const polledService = `{
	"Name": "s%[1]d",
	"Labels": {"traefik.http.routers.s%[1]d.rule": "Host(\"s%[1]d.test\")", "traefik.http.services.s%[1]d.loadbalancer.server.port": "80"},
	"Mode": {"Replicated": {"Replicas": %[2]d}},
	"TaskTemplate": {"ContainerSpec": {"Image": "nginx:latest"}, "Networks": [{"Target": "web"}]}
}`

// BenchmarkTraefikPoll measures the CPU usage of the leader's daemon while Traefik polls it each second, in a quiet
// cluster and with one write a second. The cluster has 500 services, 8 of them with a task. Traefik requests the tasks
// of each service separately. The baseline is a plain net/http server that replays recorded responses.
func BenchmarkTraefikPoll(b *testing.B) {
	for _, managers := range []int{1, 3} {
		b.Run(fmt.Sprint("managers=", managers), func(b *testing.B) {
			f := fleet.Start(b, managers, managers)
			leader := f.Nodes[0]
			f.Load(pack.Nginx("nginx:latest"))
			leader.MustMuster("network", "create", "--driver", "overlay", "--subnet", "10.200.0.0/20", "web")
			socket := filepath.Join(leader.RunDir(), "docker.sock")
			client := socketClient(b, socket)
			rate(b, 500, func(i int) (*http.Response, error) {
				return client.Post("http://docker/services/create", "application/json", strings.NewReader(fmt.Sprintf(polledService, i, 1-min(i/8, 1))))
			})
			leader.MustMuster("service", "scale", "s7=1") // waits for the task
			write := func() {
				leader.MustMuster("service", "update", "-d", "--label-add", fmt.Sprint("at=", time.Now().UnixNano()), "s499")
			}
			daemon := func() float64 { return cpuUsageNow(b, leader).daemon }
			b.ReportMetric(coresOf(daemon, func() {}), "idle-cores")
			whilePolling(b, f, socket, func() {
				b.ReportMetric(coresOf(daemon, func() {}), "quiet-cores")
				b.ReportMetric(coresOf(daemon, write), "writes-cores")
			})
			whilePolling(b, f, serveReplay(b, client), func() { b.ReportMetric(coresOf(ownCPUSeconds, func() {}), "replay-cores") })
		})
	}
}

// whilePolling runs Traefik on the first node, and calls measure after its first poll of the socket.
func whilePolling(b *testing.B, f *fleet.Fleet, socket string, measure func()) {
	b.Helper()
	traefik := f.Nodes[0].Command(b.Context(), needs.Cached(b, "traefik/bin/traefik"), "--global.checknewversion=false", "--api.insecure",
		"--providers.swarm.endpoint=unix://"+socket, "--providers.swarm.refreshseconds=1s")
	traefik.Env = []string{"HOME=" + b.TempDir()}
	if err := traefik.Start(); err != nil {
		b.Fatal(err)
	}
	defer func() { _, _ = traefik.Process.Kill(), traefik.Wait() }()
	api := routeClient(&f.Clients[0].Namespace, f.Nodes[0], nil)
	f.Eventually("Traefik's first poll", time.Minute, func() error {
		return fetch(b.Context(), api, "http://traefik.test:8080/api/http/routers/s7@swarm")
	})
	measure()
}

// serveReplay returns the socket of a server that requests each URL from the engine once, and then repeats the response.
func serveReplay(b *testing.B, engine *http.Client) string {
	b.Helper()
	l, err := net.Listen("unix", filepath.Join(b.TempDir(), "replay.sock"))
	if err != nil {
		b.Fatal(err)
	}
	var mu sync.Mutex
	bodies := map[string][]byte{}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		if bodies[r.RequestURI] == nil {
			response, err := engine.Get("http://docker" + r.RequestURI)
			if err != nil {
				b.Error(err)
				return
			}
			defer response.Body.Close()
			maps.Copy(w.Header(), response.Header)
			// Ignore a read error, because Traefik would reject the truncated body.
			bodies[r.RequestURI], _ = io.ReadAll(response.Body)
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(bodies[r.RequestURI])
	})}
	go func() { _ = server.Serve(l) }()
	b.Cleanup(func() { _ = server.Close() })
	return l.Addr().String()
}

func ownCPUSeconds() float64 {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // the arguments are valid
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano()).Seconds()
}

// coresOf returns the average number of cores used over eight seconds, according to the cpuSeconds counter.
func coresOf(cpuSeconds func() float64, eachSecond func()) float64 {
	start, before, tick := time.Now(), cpuSeconds(), time.Tick(time.Second)
	for range 8 {
		eachSecond()
		<-tick
	}
	return (cpuSeconds() - before) / time.Since(start).Seconds()
}
