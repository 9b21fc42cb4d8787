package changelogs

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/muster/muster/integration/healthy"
	"github.com/muster/muster/integration/internal/twins"
)

const (
	// site names the entry of a stack that has only one.
	site = "www"
	// The addresses of the data stores.
	sql   = "db:5432"
	redis = "redis:6379"

	mainPort = healthy.MainPort
)

// part adds the notation of the rows to a service.
type part twins.Part

var (
	database = store("db", 5432, 1).on("db")
	cache    = store("redis", 6379, 0)
	home     = page("/")
)

func stack(parts ...part) (services []twins.Part) {
	for _, p := range parts {
		services = append(services, twins.Part(p))
	}
	return services
}

func seconds(n int) time.Duration { return time.Duration(n) * time.Second }

// store returns a data store that listens after the given number of seconds.
func store(name string, port, start int) part {
	return part{Name: name}.and(healthy.Listener{Port: port, Protocol: healthy.TCP, Delay: seconds(start)})
}

// server returns an HTTP service that listens after the given number of seconds, and needs the stores for each request.
func server(name string, start int, stores ...string) part {
	listener := healthy.Listener{Port: mainPort, Delay: seconds(start), Upstreams: stores}
	return part{Name: name, DependsOn: hosts(stores)}.and(listener)
}

// worker returns a service without a port.
func worker(name string, stores ...string) part { return part{Name: name}.polling(stores...) }

// proxy returns the nginx at the entry of a stack. Each rule is a path and an upstream address, separated by a space.
func proxy(rules ...string) part {
	p := part{Name: "proxy", Site: site, Port: 80}
	var upstreams []string
	for _, rule := range rules {
		path, upstream, _ := strings.Cut(rule, " ")
		p.Nginx = append(p.Nginx, "location "+path+" { proxy_pass http://"+upstream+"; }")
		upstreams = append(upstreams, upstream)
	}
	p.DependsOn = hosts(upstreams)
	return p
}

// proxyTo returns a proxy that sends all requests to one service.
func proxyTo(name string) part { return proxy("/ " + name + ":" + strconv.Itoa(mainPort)) }

func hosts(addresses []string) (names []string) {
	for _, address := range addresses {
		name, _, _ := strings.Cut(address, ":")
		names = append(names, name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// with returns a copy of the part after a change.
func (p part) with(change func(*part)) part {
	p.Listeners, p.Nginx = slices.Clone(p.Listeners), slices.Clone(p.Nginx)
	change(&p)
	return p
}

func (p part) and(l healthy.Listener) part {
	return p.with(func(p *part) { p.Listeners = append(p.Listeners, l) })
}

func (p part) listeningOn(port int) part {
	return p.with(func(p *part) { p.Listeners[0].Port = port })
}

func (p part) responding(paths healthy.Statuses) part {
	return p.with(func(p *part) { p.Listeners[0].Paths = paths })
}

func (p part) redirecting(to string, paths healthy.Statuses) part {
	return p.responding(paths).with(func(p *part) { p.Listeners[0].Location = to })
}

// warming responds with the status for a number of seconds after the port opens. The health check passes meanwhile.
func (p part) warming(period, status int) part {
	return p.with(func(p *part) {
		l := &p.Listeners[0]
		l.WarmUp, l.WarmUpStatus, l.WarmUpPaths = seconds(period), status, healthy.Statuses{healthy.HealthPath: 200}
	})
}

// checked adds a health check of the last listener, or of the process if there is no listener.
func (p part) checked() part {
	if len(p.Listeners) == 0 {
		p.ProcessCheck = true
		return p
	}
	last := p.Listeners[len(p.Listeners)-1]
	p.Check = healthy.Check{Port: last.Port, Protocol: last.Protocol}
	return p
}

// public makes the first listener an entry of the stack.
func (p part) public(name string) part {
	p.Site, p.Port = name, p.Listeners[0].Port
	return p
}

func (p part) on(volume string) part {
	p.Volume = volume
	return p
}

func (p part) polling(peers ...string) part {
	p.Peers, p.DependsOn = peers, hosts(slices.Concat(p.DependsOn, peers))
	return p
}

func (p part) afterHealthy() part {
	p.Condition = "service_healthy"
	return p
}

func (p part) afterMigration() part {
	p.AwaitsSchema = true
	return p
}

func (p part) replicated(replicas int, deploy ...string) part {
	p.Replicas, p.Deploy = replicas, deploy
	return p
}

func (p part) dying(after int, death healthy.Death) part {
	p.Lifetime, p.Death = seconds(after), death
	return p
}

func pages(endpoints ...healthy.Endpoint) []healthy.Endpoint { return endpoints }

func page(path string) healthy.Endpoint { return healthy.Endpoint{Name: site, Path: path} }

// removedPage is a path that clients keep requesting although the release removes it.
func removedPage(path string, interval int) healthy.Endpoint {
	return healthy.Endpoint{Name: site, Path: path, Stale: true, Interval: seconds(interval)}
}
