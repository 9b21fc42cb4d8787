package docker

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/internal/dockerrack"
	"github.com/muster/muster/integration/internal/localregistry"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/proto/id"
)

// clientsScenario is a cluster with the service web, which tools watch.
type clientsScenario struct {
	dockerrack.Hosts
	fleet *fleet.Fleet
}

// A view returns the replicas of web that a tool sees, each as "HOSTNAME VERSION". It returns
// transient errors, such as for a task that just stopped. Any other problem fails the test.
type view func(t *testing.T) ([]string, error)

// TestDockerClients checks that tools configured as in docs/guides/integrations.md follow a
// rolling update, and that the Go and Python SDKs can manage services.
func TestDockerClients(t *testing.T) {
	t.Parallel()
	s := clientsScenario{Hosts: dockerrack.New(t)}
	s.fleet = fleet.Make(s.Rack, t, 1)
	localregistry.Login(t, s.Client.Dir, s.Registry)
	dockerrack.RunScript(t, s.Client, `
		docker network create -d overlay proxy
		docker service create -q --name web --with-registry-auth --replicas 2 --network proxy --update-monitor 100ms \
			--label prometheus=true --label traefik.enable=true --label 'traefik.http.routers.web.rule=PathPrefix("/")' \
			--label traefik.http.services.web.loadbalancer.server.port=80 $REGISTRY/app:1`)
	for _, n := range s.Nodes { // link each node's directory by hostname, for the path template in deploy
		if err := os.Symlink(n.Dir, filepath.Join(s.Client.Dir, n.Name)); err != nil {
			t.Fatal(err)
		}
	}
	s.deploy(t, "portainer", "")
	views := map[string]view{"Traefik's requests": s.replayTraefik, "Portainer's requests": s.replayPortainer, "visualizer's requests": s.replayVisualizer}
	for name, observe := range map[string]view{"traefik": s.queryTraefik, "prometheus": s.queryPrometheus} {
		t.Run("deploy "+name, func(t *testing.T) {
			s.deploy(t, name, findProgram(t, name))
			views[name] = observe
		})
	}
	s.fleet.AwaitRunning("portainer_agent", 2)

	t.Run("Python", func(t *testing.T) {
		needsPython(t, "docker")
		s.Client.Run(t, python, dockerrack.Testdata("sdk.py"))
	})
	t.Run("Go", s.goClient)
	t.Run("Portainer's agents find themselves and each other", s.replayAgents)
	t.Run("before the update", func(t *testing.T) { s.awaitViews(t, views, "1", "1") })
	t.Run("halfway", func(t *testing.T) {
		s.Client.Must(t, "service", "update", "-d", "--update-delay", "1h", "--with-registry-auth", "--image", s.Registry+"/app:2", "web")
		s.awaitViews(t, views, "1", "2")
	})
	t.Run("after the update and a daemon restart", func(t *testing.T) {
		s.Nodes[0].Stop()
		s.Nodes[0].Start()
		s.fleet.AwaitReady(2)
		s.Client.Must(t, "service", "update", "-d", "--update-delay", "0s", "web")
		s.awaitViews(t, views, "2", "2")
	})
	t.Run("shepherd follows a tag", s.replayShepherd)
}

// findProgram finds a program where tools/setup-clients puts it, or else in PATH.
func findProgram(t *testing.T, program string) string {
	t.Helper()
	for _, name := range []string{filepath.Join(checkout.Dir(), ".cache", program, "bin", program), program} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	needs.Missing(t, "needs %s: run make setup-tests", program)
	return ""
}

// deploy deploys a stack file from docs/clients. Tests cannot pull the file's images, so the services run the given
// program instead. The program is a binary on the host and uses the host's libraries. If program is empty, the services
// only sleep.
func (s clientsScenario) deploy(t *testing.T, name, program string) {
	t.Helper()
	standIn := "image: " + s.Registry + "/app:1\n    entrypoint: [sh, -c, sleep 1d]"
	volumes := "    volumes:\n"
	if program != "" {
		standIn = "image: " + s.Registry + "/app:1\n    entrypoint: [/program]"
		volumes += "      - /usr:/usr:ro\n      - " + program + ":/program:ro\n"
	}
	own := filepath.Join(s.Client.Dir, "{{.Node.Hostname}}")
	here := strings.NewReplacer("15s", "500ms", "/run/muster", own+"/run", "/var/lib/muster", own+"/state", "    volumes:\n", volumes)
	for _, file := range []string{name + ".yml", "discovery.yml"} {
		text := regexp.MustCompile(`image: .*`).ReplaceAllLiteralString(here.Replace(story.Document(t, "clients/"+file)), standIn)
		if err := os.WriteFile(filepath.Join(s.Client.Dir, file), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s.Client.Must(t, "stack", "deploy", "--with-registry-auth", "-c", name+".yml", name)
}

// awaitViews waits until the replicas have these versions and every tool sees exactly them. The
// tools are polled throughout, so they also see the intermediate states.
func (s clientsScenario) awaitViews(t *testing.T, views map[string]view, versions ...string) {
	t.Helper()
	pending := maps.Clone(views)
	nodes.Eventually(t, fmt.Sprint("all clients to see the versions ", versions), fleet.Converge, func() error {
		want, have := s.replicas()
		var wrong error
		for name, observe := range pending {
			got, err := observe(t)
			slices.Sort(got)
			if err == nil && slices.Equal(got, want) && slices.Equal(have, versions) {
				delete(pending, name)
				continue
			}
			wrong = errors.Join(wrong, fmt.Errorf("%s: got %q, want the running replicas %q", name, got, want), err)
		}
		if wrong != nil {
			time.Sleep(200 * time.Millisecond) // each round makes many requests
		}
		return wrong
	})
}

// replicas returns the replicas that muster's own client reports, and their versions. Both lists are sorted.
func (s clientsScenario) replicas() (seen, versions []string) {
	for _, task := range s.fleet.Running(s.Nodes[0], "web") {
		seen, versions = append(seen, id.Short(task.ID)+" "+appVersion(task.Image)), append(versions, appVersion(task.Image))
	}
	slices.Sort(seen)
	slices.Sort(versions)
	return seen, versions
}

// appVersion is the tag of a reference to the image app.
func appVersion(ref string) string {
	_, tag, _ := strings.Cut(ref, "/app:")
	tag, _, _ = strings.Cut(tag, "@")
	return tag
}

// queryTraefik sends enough requests for Traefik's round robin to reach all its servers.
func (s clientsScenario) queryTraefik(*testing.T) (seen []string, _ error) {
	for range 6 {
		resp, err := s.Clients[0].Get("http://" + s.Nodes[1].Addr.String())
		if err != nil {
			return seen, err
		}
		if !slices.Contains(seen, resp) {
			seen = append(seen, resp)
		}
	}
	return seen, nil
}

// queryPrometheus returns the targets that Prometheus has discovered with the role "tasks". It also requires that the
// roles "services" and "nodes" have found their targets.
func (s clientsScenario) queryPrometheus(*testing.T) (seen []string, _ error) {
	query := fmt.Sprintf(`app_version{job="tasks",service="web",node=~"node[12]"}
		and on() app_version{job="services",service="web"}
		and on() up{job="nodes",node="node1",role="manager",instance="%s:9100"}
		and on() up{job="nodes",node="node2",role="worker",instance="%s:9100"}`, s.Nodes[0].Addr, s.Nodes[1].Addr)
	body, err := s.Clients[0].Get(fmt.Sprintf("http://%s:9090/api/v1/query?query=%s", s.Nodes[0].Addr, url.QueryEscape(query)))
	if err != nil {
		return nil, err
	}
	var resp struct {
		Data struct {
			Result []struct {
				Metric struct{ Task string }
				Value  [2]any
			}
		}
	}
	err = json.Unmarshal([]byte(body), &resp)
	for _, r := range resp.Data.Result {
		seen = append(seen, fmt.Sprint(id.Short(r.Metric.Task), " ", r.Value[1]))
	}
	return seen, err
}
