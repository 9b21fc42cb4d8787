package rollouts

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/muster/muster/integration/internal/localregistry"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/load"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/kubectl"
	"github.com/muster/muster/integration/pack"
)

const (
	// checkPeriod is the schedule of the services, and checkRequest is one check.
	checkPeriod  = 5 * time.Second
	checkRequest = "HEAD /v2/app/manifests/1"
	// brokenVersion exits at startup.
	brokenVersion = "broken"
)

// registryFront relays the cluster's requests to a registry, and logs those that have a login. It also logs the
// notifications that it receives at /hook.
type registryFront struct {
	registry http.Handler

	mu  sync.Mutex
	log strings.Builder
	// token is the only password that works. The front exchanges it for the registry's.
	token string
}

func (f *registryFront) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/hook" {
		body, _ := io.ReadAll(r.Body)
		f.record(string(body))
		return
	}
	if _, token, ok := r.BasicAuth(); ok {
		f.record(r.Method + " " + r.URL.Path)
		if f.accepts(token) {
			r.SetBasicAuth(localregistry.User, localregistry.Password)
		}
	}
	f.registry.ServeHTTP(w, r)
}

func (f *registryFront) record(line string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.log.WriteString(line + "\n")
}

func (f *registryFront) count(text string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return strings.Count(f.log.String(), text)
}

func (f *registryFront) accepts(token string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return token == f.token
}

func (f *registryFront) setToken(token string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.token = token
}

// updateStory is a cluster that follows the tag app:1 in Docker's registry. The registry's token is "valid".
type updateStory struct {
	story.Workflow

	rack  *nodes.Rack
	front *registryFront
	// backend is the registry's own address.
	backend string
}

func startUpdateStory(t *testing.T, managers int, flags ...string) updateStory {
	t.Helper()
	needs.Programs(t, "docker-registry")
	bin, certs := needs.Runtime(t), t.TempDir()
	rack := fleet.Start(t, managers, managers, append(flags, "--registry-dir", certs)...).Rack
	host := rack.Clients[0]
	backend, addr := localregistry.StartDistribution(t, host), net.JoinHostPort(host.Addr.String(), "5001")
	relay := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: backend})
	relay.Transport = &http.Transport{DialContext: host.Dial, DisableKeepAlives: true}
	front := &registryFront{registry: relay, token: "valid"}
	listener := story.Try(host.Listen(t.Context(), addr)).Must(t)
	server := &http.Server{Handler: front, ReadHeaderTimeout: time.Minute}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { _ = server.Close() })
	localregistry.WriteHosts(t, certs, addr, fmt.Sprintf("server = %q\n", "http://"+addr))
	return updateStory{story.Workflow{T: t, Node: rack.Nodes[0], Dir: t.TempDir(), Bin: bin, Registry: addr}, rack, front, backend}
}

// push moves the tag to a multi-platform image that serves its version over HTTP. The variant for another platform
// comes first and never changes.
func (s updateStory) push(version string) {
	s.T.Helper()
	base := localregistry.Packed(s.T, pack.Busybox("busybox:latest"))
	config := story.Try(base.ConfigFile()).Must(s.T).Config
	config.Cmd = []string{"sh", "-c", "mkdir /www && echo " + version + " >/www/index.html && exec httpd -f -p 80 -h /www"}
	if version == brokenVersion {
		config.Cmd = []string{"false"}
	}
	variant := func(image v1.Image, architecture string) mutate.IndexAddendum {
		return mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: architecture}}}
	}
	index := mutate.AppendManifests(empty.Index, variant(base, "s390x"), variant(story.Try(mutate.Config(base, config)).Must(s.T), runtime.GOARCH))
	tag := story.Try(name.NewTag(s.backend+"/app:1", name.Insecure)).Must(s.T)
	err := remote.WriteIndex(tag, index, remote.WithContext(s.T.Context()), remote.WithTransport(s.rack.Clients[0].HTTP(true).Transport),
		remote.WithAuth(&authn.Basic{Username: localregistry.User, Password: localregistry.Password}))
	if err != nil {
		s.T.Fatal(err)
	}
}

// await repeats a script until it succeeds.
func (s updateStory) await(script string) {
	s.T.Helper()
	nodes.Eventually(s.T, script, 2*time.Minute, func() error {
		if r := s.Run(script); r.Exit != 0 {
			time.Sleep(time.Second)
			return fmt.Errorf("status %d: %s%s", r.Exit, r.Stderr, s.Run(`muster image updates`).Stdout)
		}
		return nil
	})
}

// underLoad runs a step, and expects that no request to a published port fails meanwhile.
func (s updateStory) underLoad(port int, step func()) {
	s.T.Helper()
	visitors := load.Start(load.Config{
		URLs: []string{fmt.Sprintf("http://web:%d/", port)}, Dial: fleet.RoundRobin(&s.rack.Clients[0].Namespace, s.rack.Nodes...),
		Status: http.StatusOK, Pause: 50 * time.Millisecond,
	})
	defer func() {
		if result := visitors.Stop(); result.Failures > 0 {
			s.T.Errorf("requests failed: %s", result)
		}
	}()
	step()
}

// TestImageUpdates pushes new versions of a tag to Docker's registry: first for a notification, then a good and a broken
// one for automatic updates under load.
func TestImageUpdates(t *testing.T) {
	t.Parallel()
	s := startUpdateStory(t, 3)
	const follow = ` --with-registry-auth --image-updates notify --image-updates-schedule "@every 5s" $REGISTRY/app:1`
	s.Must(`echo valid | muster login -u "$USER" --password-stdin $REGISTRY && muster notify add ops --url http://$REGISTRY/hook`)
	s.push("first")
	s.Must(`muster service create -q --name web --replicas 2 -p 8080:80 --update-order start-first --stop-grace-period 1s` + follow)

	t.Log("a push causes one notification, and only the index is read")
	downloads := s.front.count("GET /v2/app/")
	s.push("second")
	s.await(`muster image updates | grep outdated`)
	time.Sleep(3 * checkPeriod)
	if notices, got := s.front.count(`"code":"image-outdated"`), s.front.count("GET /v2/app/")-downloads; notices != 1 || got != 1 {
		t.Errorf("a push caused %d notifications and %d downloads", notices, got)
	}

	t.Log("an expired login is a finding, and changes nothing")
	s.front.setToken("renewed")
	s.await(`muster findings | grep image-check-failed`)
	s.Must(`muster service update -q --image-updates apply web`)
	time.Sleep(2 * checkPeriod)
	s.Must(`muster image updates | grep "check failed.*log in"`)
	s.AwaitPage(8080, "first")

	s.underLoad(8080, func() {
		s.Must(`echo renewed | muster login -u "$USER" --password-stdin $REGISTRY && muster service update -d --with-registry-auth web`)
		s.await(`muster image updates | grep "up to date" && muster service inspect web | grep "update completed"`)
		s.AwaitPage(8080, "second")
		checkBrokenImageIsRolledBackOnce(s)
	})

	t.Log("fifty services cost one request")
	s.Must(`for i in $(seq 49); do muster service create -d --name idle$i --replicas 0` + follow + ` || exit; done`)
	time.Sleep(checkPeriod)
	started, before := time.Now(), s.front.count(checkRequest)
	time.Sleep(3 * checkPeriod)
	// A busy host may delay the request of an earlier period.
	if got, limit := s.front.count(checkRequest)-before, int(time.Since(started)/checkPeriod)+2; got == 0 || got > limit {
		t.Errorf("50 services sent %d requests, want 1 to %d", got, limit)
	}
}

// TestSecondCopyOfAPulledImage checks that one more node gets a service's image, and not from the registry.
func TestSecondCopyOfAPulledImage(t *testing.T) {
	t.Parallel()
	s := startUpdateStory(t, 3)
	s.push("first")
	s.Must(`echo valid | muster login -u "$USER" --password-stdin $REGISTRY`)
	s.Must(`muster service create -q --name web --with-registry-auth $REGISTRY/app:1`)
	s.front.setToken("revoked")
	nodes.Eventually(t, "two copies", 2*time.Minute, func() error {
		copies := 0
		for _, n := range s.rack.Nodes {
			on := s.Workflow
			on.Node = n
			if on.Run(`muster image ls --all | grep /app`).Exit == 0 {
				copies++
			}
		}
		if copies != 2 {
			return fmt.Errorf("%d nodes have the image", copies)
		}
		return nil
	})
}

func checkBrokenImageIsRolledBackOnce(s updateStory) {
	s.push(brokenVersion)
	s.await(`muster service inspect web | grep "rollback completed"`)
	s.Must(`muster service history --format '{{.Number}}' web >history && muster swarm leader transfer`)
	checks := s.front.count(checkRequest)
	nodes.Eventually(s.T, "the checks of the new leader", time.Minute, func() error {
		if got := s.front.count(checkRequest) - checks; got < 3 {
			return fmt.Errorf("%d checks", got)
		}
		return nil
	})
	s.Must(`muster service history --format '{{.Number}}' web | diff history - && muster image updates | grep "rolled back"`)
	s.AwaitPage(8080, "second")
}

const followingDeployment = `
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  annotations: {muster.kubernetes.io/image-updates: apply, muster.kubernetes.io/image-updates-schedule: "@every 5s"}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      imagePullSecrets: [{name: expired}, {name: valid}]
      containers: [{name: web, image: "%s/app:1", readinessProbe: {httpGet: {port: 80}, periodSeconds: 1}}]
---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: NodePort, selector: {app: web}, ports: [{port: 80, nodePort: 30080}]}}
`

// TestImageUpdatesOfADeployment starts with a broken update, because the pod's tag is not yet resolved then.
func TestImageUpdatesOfADeployment(t *testing.T) {
	t.Parallel()
	s := startUpdateStory(t, 1, kubectl.Flag)
	k, manifest := kubectl.New(t, s.Node), fmt.Sprintf(followingDeployment, s.Registry)
	for _, token := range []string{"expired", "valid"} {
		k.Must("create", "secret", "docker-registry", token, "--docker-server", s.Registry, "--docker-username", localregistry.User, "--docker-password", token)
	}
	s.push("first")
	k.Apply(manifest)
	s.await(`muster image updates | grep "up to date"`)
	s.AwaitPage(30080, "first")

	s.underLoad(30080, func() {
		s.push(brokenVersion)
		s.await(`muster service inspect default_web | grep "rollback completed"`)
		k.Must("rollout", "status", "deployment/web")
		k.Apply(manifest)
		k.Must("rollout", "restart", "deployment/web")
		k.Must("rollout", "status", "deployment/web")
		s.AwaitPage(30080, "first")

		s.push("second")
		s.AwaitPage(30080, "second")
		k.Must("rollout", "status", "deployment/web")
	})
}
