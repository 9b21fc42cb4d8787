package access

import (
	"context"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	dockerapi "github.com/muster/muster/gateway/docker"
	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/userkey"
)

// classified is the content of every volume of a restricted service.
const classified = "classified"

// shopFile has the restricted services agent and edge, and their ordinary twins web and front. The image mongo declares an
// anonymous volume.
const shopFile = `
services:
  agent: {image: mongo, cap_add: [SYS_ADMIN], volumes: ["agentdata:/d"]}
  web: {image: mongo, volumes: ["webdata:/d"]}
  edge: {image: nginx, cap_add: [SYS_ADMIN], deploy: {replicas: 2}}
  front: {image: redis, deploy: {replicas: 2}}
volumes: {agentdata: {}, webdata: {}}
`

const (
	shopLabel = "com.docker.stack.namespace=shop"
	kubeClaim = `volumes{spec{name:"kube_data" labels{key:"muster.kube.owner" value:"persistentvolumeclaims/data"}}}`
)

func kubeWorkload(name, volume, container string) string {
	return fmt.Sprintf(`services{spec{name:"kube_%s" labels{key:"muster.kube.owner" value:"deployments/%[1]s"} replicated{replicas:1}
		task{PODS containers{image:"nginx" %[3]s mounts{target:"/d" volume{volume{name:%[2]q}}}}}}}`, name, volume, container)
}

// restrictedScene is a cluster of one node with the stack of shopFile, and with the privileged workload db in the namespace
// kube. Each volume has the file "rows". The services edge and front have a canary that awaits its promotion.
type restrictedScene struct {
	scenario.Operator

	socket scenario.UserConn
	engine rest.Handler
	// kept has the anonymous volumes of earlier tasks, by service.
	kept map[string]string
}

// newRestrictedScene returns a scene without services. The caller closes its socket.
func newRestrictedScene(c *cluster.Cluster) *restrictedScene {
	s := &restrictedScene{Operator: scenario.Operator{Cluster: c}, socket: scenario.DialSocket(c, c.Leader()), kept: make(map[string]string)}
	s.engine = rest.Handler{Routes: dockerapi.Routes(s.socket.ClientConn), Log: slog.New(slog.DiscardHandler)}
	return s
}

func withRestrictedScene(t *testing.T, f func(s *restrictedScene)) {
	t.Helper()
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		s := newRestrictedScene(c)
		defer s.socket.Close()
		scenario.WithBackupKey(c)
		s.must(os.WriteFile(filepath.Join(c.WorkDir, "shop.yaml"), []byte(shopFile), 0o600))
		s.admin("stack deploy -c shop.yaml shop")
		s.socket.Expect(ctx, scenario.KubeWrite("kube", `put{resource:"deployments" name:"db"} put{resource:"persistentvolumeclaims" name:"data" content:"{}"}
			objects{`+kubeClaim+kubeWorkload("db", "kube_data", "privileged:true")+`}`), scenario.Succeeds)
		c.Eventually("the pod", func() bool { return len(c.Serving("kube_db")) == 1 })
		for volume, content := range map[string]string{"shop_agentdata": classified, "kube_data": classified, "shop_webdata": "public"} {
			s.write(volume, content)
		}
		s.kept["agent"], s.kept["web"] = s.writeAnonymous("shop_agent", classified), s.writeAnonymous("shop_web", "public")
		s.admin("service restart shop_agent", "service restart shop_web")
		for _, name := range []string{"shop_edge", "shop_front"} {
			s.admin("service update -d --update-canary 1 --env-add V=2 " + name)
			c.Eventually("the canary", func() bool { return rollout.AwaitsPromotion(c.Service(name).GetUpdate().GetState()) })
		}
		f(s)
	})
}

func (s *restrictedScene) must(err error) {
	s.T().Helper()
	if err != nil {
		s.T().Fatal(err)
	}
}

func (s *restrictedScene) admin(lines ...string) {
	s.T().Helper()
	for _, line := range lines {
		s.RunWithInput("m1", "y\n", line, 0, "")
	}
}

func (s *restrictedScene) rows(volume string) string {
	return filepath.Join(cluster.VolumeDir(s.Nodes["m1"], volume), "rows")
}

func (s *restrictedScene) write(volume, content string) {
	s.T().Helper()
	s.must(os.WriteFile(s.rows(volume), []byte(content), 0o600))
}

// writeAnonymous writes to the anonymous volume of a service's task, and returns the name that the volume gets.
func (s *restrictedScene) writeAnonymous(service, content string) (name string) {
	s.T().Helper()
	task := s.Serving(service)[0].GetId()
	s.write(".tasks/"+task+"/1/volume", content)
	s.Eventually("the anonymous volume", func() bool {
		for _, v := range scenario.NodeIn(s.State(), s.Nodes["m1"]).GetVolumes() {
			if v.GetAnonymous().GetContainerId() == task {
				name = v.GetSpec().GetName()
			}
		}
		return name != ""
	})
	return name
}

// addCopies gives the volumes of agent and web the snapshot "s", replaced data and a backup. Each also gets the copies
// NAME-snapshot and NAME-backup.
func (s *restrictedScene) addCopies() {
	s.T().Helper()
	s.admin("swarm backup schedule set -R key.pub " + filepath.Join(s.WorkDir, "bucket"))
	for _, name := range []string{"shop_agentdata", "shop_webdata"} {
		s.admin("volume snapshot create --only --name s "+name, "volume snapshot restore "+name+" s", "volume backups create "+name,
			"volume snapshot restore --to "+name+"-snapshot "+name+" s", "volume backups restore --to "+name+"-backup "+name)
	}
	time.Sleep(time.Minute)
}

// person is a user who calls through each interface. Its methods return the output, and whether the call has succeeded.
type person struct {
	*restrictedScene

	name  string
	token userkey.Token
}

func (s *restrictedScene) addPerson(name string, roles ...string) person {
	s.T().Helper()
	scenario.AddUser(s.T().Context(), s.Cluster, name, roles...)
	p := person{s, name, scenario.AddToken(s.T().Context(), s.Cluster, name, "24h")}
	s.RunWithInput("m1", s.RunWithInput("m1", "", "context export "+name+" - --user "+name, 0, ""), "context import "+name+" -", 0, "")
	return p
}

// do makes a call. "muster ARGS" is a command, whose input follows a "<". "METHOD /PATH BODY" is a request of the Engine API.
// "kube FIELDS" is a write of the Kubernetes API in the namespace kube. Anything else is a gRPC call.
func (p person) do(line string) (output string, succeeded bool) {
	p.T().Helper()
	ctx, cancel := context.WithTimeout(p.T().Context(), 2*time.Minute)
	defer cancel()
	first, others, _ := strings.Cut(line, " ")
	switch first {
	case "muster":
		args, input, _ := strings.Cut(others, " < ")
		out := p.Nodes["m1"].MusterWith(ctx, input, strings.Fields("--context "+p.name+" "+args)...)
		return out.Out + out.Err, out.Status == 0
	case "GET", "POST", "DELETE":
		path, body, _ := strings.Cut(others, " ")
		request, response := httptest.NewRequestWithContext(call.AsPerson(ctx, p.token.ID(), ""), first, path, strings.NewReader(body)), httptest.NewRecorder()
		request.Header.Set("Content-Type", "application/json")
		p.engine.ServeHTTP(response, request)
		return response.Body.String(), response.Code < 300
	case "kube":
		line = scenario.KubeWrite("kube", others)
	}
	output = scenario.ReadToEnd(p.socket.Open(call.AsPerson(ctx, p.token.ID(), ""), line))
	return output, regexp.MustCompile(scenario.Succeeds).MatchString(output)
}

func (p person) may(lines ...string) {
	p.T().Helper()
	for _, line := range lines {
		if output, succeeded := p.do(line); !succeeded {
			p.T().Errorf("%s: %s was refused: %.600s", p.name, line, output)
		}
	}
}

func (p person) mayNot(lines ...string) {
	p.T().Helper()
	for _, line := range lines {
		if output, succeeded := p.do(line); succeeded || !strings.Contains(output, "needs the role admin") {
			p.T().Errorf("%s: %s did not need an admin: %.600s", p.name, line, output)
		}
	}
}

// The following functions return calls that mount a volume in a new service.

func mountByCommand(service, volume string) string {
	return fmt.Sprintf("muster service create -d --name shop_%s --label %s --mount src=%s,dst=/x,volume-label=%[2]s nginx", service, shopLabel, volume)
}

func mountByEngine(service, volume string) string {
	return fmt.Sprintf(`POST /services/create {"Name":"shop_%s","Labels":{"com.docker.stack.namespace":"shop"},
		"TaskTemplate":{"ContainerSpec":{"Image":"nginx","Mounts":[{"Type":"volume","Source":%q,"Target":"/x"}]}}}`, service, volume)
}

func mountByStack(service, volume string) string {
	return fmt.Sprintf(`muster stack deploy -d -c - shop < {services: {%s: {image: nginx, volumes: ["v:/x"]}}, volumes: {v: {name: %q}}}`, service, volume)
}

func mountByPod(service, volume string) string {
	return fmt.Sprintf(`kube put{resource:"deployments" name:%q} objects{%s}`, service, kubeWorkload(service, volume, ""))
}
