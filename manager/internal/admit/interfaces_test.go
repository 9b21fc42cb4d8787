package admit_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/edit"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
	"github.com/muster/muster/proto/pod"
)

// The writers change the service web of the stack or namespace app. Each returns the text that its user sees.
const web, image = "app_web", "app:1"

const scheduled = " --image-updates=apply"

type scene struct {
	*cluster.Cluster
	ctx context.Context
}

// A writer takes the service through specs, given as flags of "service create". It calls ready before its last write.
type writer func(s scene, specs []string, ready func()) string

var writers = map[string]writer{
	"update":          inOrder(scene.put, scene.put),
	"stack":           inOrder(scene.deploy, scene.deploy),
	"manifest":        inOrder(scene.applyManifest, scene.applyManifest),
	"stack-with-twin": inOrder(scene.deploy, scene.deployWithTwin),
	"manifest-with-twin": inOrder(scene.applyManifest, func(s scene, flags string) string {
		s.settle(s.applyWorkload("web2", flags))
		return s.applyManifest(flags)
	}),
	"engine": inOrder(scene.put, func(s scene, flags string) string {
		return s.engineUpdate("", docker.ServiceOf(&clusterpb.Service{Spec: s.spec(flags)}).Spec)
	}),

	"rollback":                backward(scene.put, command("service rollback -d "+web)),
	"stack-rollback":          backward(scene.deploy, command("stack rollback -d app")),
	"engine-rollback":         backward(scene.put, func(s scene) string { return s.engineUpdate("&rollback=previous", struct{}{}) }),
	"twin-rollback":           backward(scene.deployWithTwin, command("service rollback -d "+web)),
	"removed-secret-rollback": rollBackToRemovedSecret,
	"image-rollback": after(scene.put, " --image-updates=notify", func(s scene) string {
		s.settle(s.updateImage())
		return s.run("service rollback -d " + web)
	}),

	"scale":         after(scene.put, "", command("service scale -d "+web+"=1")),
	"restart":       after(scene.put, "", command("service restart -d "+web)),
	"stack-restart": after(scene.deploy, "", command("stack restart -d app")),
	"remove":        after(scene.put, "", command("service rm "+web)),
	"prune":         after(scene.deploy, "", func(s scene) string { return s.apply(cluster.Spec("app_other", 0)) }),
	"update-image":  after(scene.put, " --image-updates=notify", scene.updateImage),
	"schedule":      after(scene.put, scheduled, scene.awaitImageUpdate),
}

// inOrder writes the last spec with last, and the others with first.
func inOrder(first, last func(scene, string) string) writer {
	return func(s scene, specs []string, ready func()) string {
		for _, flags := range specs[:len(specs)-1] {
			s.settle(first(s, flags))
		}
		ready()
		return last(s, specs[len(specs)-1])
	}
}

// backward writes two specs in reverse order, and rolls back.
func backward(write func(scene, string) string, rollBack func(scene) string) writer {
	return func(s scene, specs []string, ready func()) string {
		s.settle(write(s, specs[1]))
		s.settle(write(s, specs[0]+" --env=REVERSED=1"))
		ready()
		return rollBack(s)
	}
}

// rollBackToRemovedSecret removes the secret key as the Engine API does, while only the earlier spec uses it.
func rollBackToRemovedSecret(s scene, specs []string, _ func()) string {
	s.settle(s.Leader().MusterWith(s.ctx, "content", "secret", "create", "key", "-").Out)
	return backward(scene.put, command("service rollback -d "+web))(s, specs, func() {
		request := &controlpb.RemoveFileRequest{Kind: clusterpb.FileKind_FILE_KIND_SECRET, File: "key", KeepNeeded: true}
		if _, err := controlpb.NewFileServiceClient(s.Control()).RemoveFile(s.ctx, request); err != nil {
			s.T().Fatal(err)
		}
	})
}

// after writes the last spec with more flags, and then runs an action that takes no spec.
func after(write func(scene, string) string, flags string, action func(scene) string) writer {
	return func(s scene, specs []string, ready func()) string {
		s.settle(write(s, specs[len(specs)-1]+flags))
		ready()
		return action(s)
	}
}

func command(line string) func(scene) string {
	return func(s scene) string { return s.run(line) }
}

// rejected starts the text of a write that has failed.
const rejected = "rejected: "

func (s scene) run(line string) string {
	out := s.Leader().MusterWith(s.ctx, "", strings.Fields(line)...)
	if out.Status != 0 {
		return rejected + out.Err
	}
	return out.Out + out.Err
}

// settle waits for the rollout of a write that must have succeeded.
func (s scene) settle(output string) {
	s.T().Helper()
	if strings.HasPrefix(output, rejected) {
		s.T().Fatal(output)
	}
	time.Sleep(20 * time.Second)
}

func (s scene) spec(flags string) *clusterpb.ServiceSpec {
	s.T().Helper()
	set := pflag.NewFlagSet("create", pflag.ContinueOnError)
	edits := edit.ForCreate(set, func(string) (string, bool) { return "", false })
	name := set.String("image", image, "")
	if err := set.Parse(strings.Fields(flags)); err != nil {
		s.T().Fatal(err)
	}
	spec := cluster.Spec(web, 1)
	pod.Main(spec.GetTask()).Image = *name
	edits.Apply(spec)
	if spec.GetImageUpdates() != nil {
		spec.ImageUpdates.Schedule = "@every 2m"
	}
	return spec
}

func outcome(warnings []string, err error) string {
	if err != nil {
		return rejected + err.Error()
	}
	return strings.Join(warnings, "\n")
}

func (s scene) put(flags string) string {
	services := controlpb.NewServiceServiceClient(s.Control())
	if _, exists := s.State().ServiceByName(web); !exists {
		r, err := services.CreateService(s.ctx, &controlpb.CreateServiceRequest{Spec: s.spec(flags)})
		return outcome(r.GetWarnings(), err)
	}
	r, err := services.UpdateService(s.ctx, &controlpb.UpdateServiceRequest{Service: web, Spec: s.spec(flags)})
	return outcome(r.GetWarnings(), err)
}

func objects(spec *clusterpb.ServiceSpec) *clusterpb.ObjectSet {
	return &clusterpb.ObjectSet{Services: []*clusterpb.DeclaredService{{Spec: spec}}}
}

func (s scene) deploy(flags string) string { return s.apply(s.spec(flags)) }

// deployWithTwin also deploys a copy of the service.
func (s scene) deployWithTwin(flags string) string {
	set, twin := objects(s.spec(flags)), s.spec(flags)
	twin.Name += "2"
	set.Services = append(set.Services, &clusterpb.DeclaredService{Spec: twin})
	r, err := controlpb.NewStackServiceClient(s.Control()).Apply(s.ctx, &controlpb.ApplyRequest{Stack: "app", Objects: set})
	return outcome(r.GetPlan().GetWarnings(), err)
}

func (s scene) apply(spec *clusterpb.ServiceSpec) string {
	r, err := controlpb.NewStackServiceClient(s.Control()).Apply(s.ctx, &controlpb.ApplyRequest{Stack: "app", Objects: objects(spec), Prune: true})
	return outcome(r.GetPlan().GetWarnings(), err)
}

func (s scene) applyManifest(flags string) string { return s.applyWorkload("web", flags) }

// applyWorkload sends the request to which the Kubernetes API translates a Deployment.
func (s scene) applyWorkload(name, flags string) string {
	spec := s.spec(flags + " --label=" + kubename.OwnerLabel + "=deployments/" + name + " --network=" + kubename.Network)
	spec.Name = "app_" + name
	r, err := kubepb.NewKubeServiceClient(s.Control()).WriteDocuments(s.ctx, &kubepb.WriteDocumentsRequest{
		Stack: "app", Index: s.State().Index, Put: []*clusterpb.Document{{Resource: "deployments", Name: name}}, Objects: objects(spec),
	})
	return outcome(r.GetWarnings(), err)
}

func (s scene) engineUpdate(query string, body any) string {
	s.T().Helper()
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return cluster.DialDocker(ctx, s.Leader()) }
	client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	content, _ := json.Marshal(body)
	url := fmt.Sprintf("http://docker/services/%s/update?version=%d%s", web, docker.ServiceOf(s.Service(web)).Version.Index, query)
	response, err := client.Post(url, "application/json", bytes.NewReader(content))
	if err != nil {
		s.T().Fatal(err)
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return rejected + string(text)
	}
	return string(text)
}

// push gives the service's tag a new version, and returns its reference.
func (s scene) push() string {
	return s.Registry.Push(pod.Main(s.Service(web).GetSpec().GetTask()).GetImage(), "second")
}

func (s scene) updateImage() string {
	s.push()
	return s.run("service update-image -d " + web)
}

// awaitImageUpdate returns the findings if the scheduled update does not start.
func (s scene) awaitImageUpdate() string {
	pinned := s.push()
	time.Sleep(3 * time.Minute)
	if s.Service(web).GetImages()[0].GetPinned() == pinned {
		return ""
	}
	return rejected + s.run("findings")
}
