package view

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
	"github.com/muster/muster/gateway/kube/internal/translate/names"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
	"github.com/muster/muster/proto/lifecycle"
)

type update = kubepb.FollowDocumentsResponse

// world is a State and the objects that a client has received from it.
type world struct {
	t       *testing.T
	state   *State
	objects map[Key]kinds.Object
}

func newWorld(t *testing.T) *world {
	t.Helper()
	w := &world{t, New(), make(map[Key]kinds.Object)}
	w.apply(&update{Nodes: []*clusterpb.Node{testNode(1, clusterpb.NodeStatus_STATE_READY), testNode(2, clusterpb.NodeStatus_STATE_READY)}})
	return w
}

func (w *world) apply(u *update) []Change {
	w.t.Helper()
	u = proto.CloneOf(u)
	u.Index = 1
	changes, err := w.state.Apply(u)
	if err != nil {
		w.t.Fatal(err)
	}
	for _, c := range changes {
		if c.Object == nil {
			delete(w.objects, c.Key)
		} else if c.Key.Namespace == "shop" || !IsProvided(c.Key) { // the built-in Services are not part of a scene
			w.objects[c.Key] = c.Object
		}
	}
	return changes
}

func (w *world) tasks(tasks ...*clusterpb.Task) []Change {
	w.t.Helper()
	return w.apply(&update{Tasks: tasks})
}

func get[T kinds.Object](w *world, name string) T {
	w.t.Helper()
	var zero T
	obj, ok := w.objects[Key{kinds.Of(zero).Plural, "shop", name}].(T)
	if !ok {
		w.t.Fatalf("%T %s does not exist", zero, name)
	}
	return obj
}

func (w *world) count(resource string) (n int) {
	for key := range w.objects {
		if key.Resource == resource {
			n++
		}
	}
	return n
}

// expectRow compares the cells after the name, as far as want lists them.
func (w *world) expectRow(obj kinds.Object, want string) {
	w.t.Helper()
	if got := fmt.Sprintln(Row(obj).Cells[1:]...); !strings.HasPrefix(got, want+" ") {
		w.t.Errorf("row of %s: got %q, want %q", obj.GetName(), got, want)
	}
}

func at(second int64) *timestamppb.Timestamp {
	return &timestamppb.Timestamp{Seconds: 1_700_000_000 + second}
}

func testNode(n int, state clusterpb.NodeStatus_State) *clusterpb.Node {
	return &clusterpb.Node{
		Id: fmt.Sprint("n", n), CreatedAt: at(0), Status: &clusterpb.NodeStatus{State: state},
		Description: &clusterpb.NodeDescription{Hostname: fmt.Sprint("node", n), DataAddr: fmt.Sprint("192.0.2.", n)},
	}
}

func meta(name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Name: name, Namespace: "shop", UID: types.UID("uid-" + name), Generation: 1}
}

func documents(objects ...kinds.Object) (list []*clusterpb.Document) {
	for _, obj := range objects {
		content, _ := json.Marshal(obj)
		resource := kinds.Of(obj).Plural
		list = append(list, &clusterpb.Document{Id: "shop/" + resource + "/" + obj.GetName(), Resource: resource, Content: content})
	}
	return list
}

func template(image string) corev1.PodTemplateSpec {
	return corev1.PodTemplateSpec{
		ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"app": "web"}},
		Spec: corev1.PodSpec{Containers: []corev1.Container{{
			Name: "app", Image: image, Ports: []corev1.ContainerPort{{Name: "http", ContainerPort: 80, Protocol: corev1.ProtocolTCP}},
		}}},
	}
}

func webService() *corev1.Service {
	return &corev1.Service{ObjectMeta: meta("web"), Spec: corev1.ServiceSpec{
		Selector: map[string]string{"app": "web"},
		Ports:    []corev1.ServicePort{{Port: 8111, TargetPort: intstr.FromString("http"), Protocol: corev1.ProtocolTCP}},
	}}
}

// serviceOf returns the service of the workload "web" at a revision.
func serviceOf(resource string, replicas uint32, revision uint64) *clusterpb.Service {
	task := new(clusterpb.TaskSpec)
	if resource == kinds.Deployments {
		task.Labels = map[string]string{appsv1.DefaultDeploymentUniqueLabelKey: fmt.Sprint("h", revision)}
	}
	return &clusterpb.Service{Id: resource, SpecVersion: revision, CreatedAt: at(0), Spec: &clusterpb.ServiceSpec{
		Name: names.Service("shop", resource, "web"), Labels: names.Labels("shop", resource, "web"), Task: task,
		Mode: &clusterpb.ServiceSpec_Replicated{Replicated: &clusterpb.ReplicatedMode{Replicas: replicas}},
	}}
}

// deploy returns the write of the Deployment "web" at a revision.
func deploy(replicas int32, revision uint64) *update {
	hash := fmt.Sprint("h", revision)
	d := &appsv1.Deployment{ObjectMeta: meta("web"), Spec: appsv1.DeploymentSpec{
		Replicas: &replicas, Template: template("image-" + hash), ProgressDeadlineSeconds: new(int32(600)),
	}}
	r := &appsv1.ReplicaSet{ObjectMeta: meta("web-" + hash), Spec: appsv1.ReplicaSetSpec{Template: d.Spec.Template}}
	r.Labels, r.OwnerReferences = map[string]string{appsv1.DefaultDeploymentUniqueLabelKey: hash}, controlledBy(d)
	return &update{Documents: documents(d, r), Services: []*clusterpb.Service{serviceOf(kinds.Deployments, uint32(replicas), revision)}}
}

// taskOf returns the task "tN" of a service. It runs on node 1, was created at second n, and has the given state.
func taskOf(svc *clusterpb.Service, n int, slot uint32, state clusterpb.TaskState) *clusterpb.Task {
	t := &clusterpb.Task{
		Id: fmt.Sprint("t", n), ServiceId: svc.GetId(), ServiceName: svc.GetSpec().GetName(), Spec: svc.GetSpec().GetTask(), SpecVersion: svc.GetSpecVersion(),
		Slot: slot, NodeId: "n1", SlotNodeId: "n1", CreatedAt: at(int64(n)), Desired: lifecycle.Running,
		Status:      &clusterpb.TaskStatus{State: state, AppliedAt: at(int64(n))},
		Attachments: []*clusterpb.Attachment{{Addresses: []string{"10.0.0.1"}}, {Addresses: []string{fmt.Sprintf("10.1.%d.%d", n/250, n%250)}}},
	}
	container := &clusterpb.ContainerStatus{Id: t.GetId(), State: clusterpb.ContainerStatus_STATE_RUNNING}
	if lifecycle.Ended(state) {
		container.State = clusterpb.ContainerStatus_STATE_EXITED
	}
	if state == lifecycle.Failed {
		container.ExitCode = 3
	}
	if state >= lifecycle.Starting && state != lifecycle.Rejected {
		t.Status.Containers = []*clusterpb.ContainerStatus{container}
	}
	if state == lifecycle.Running {
		t.RunningAt = at(int64(n))
	}
	return t
}

func desiring(state clusterpb.TaskState, t *clusterpb.Task) *clusterpb.Task {
	t.Desired, t.DesiredAt = state, at(t.GetCreatedAt().GetSeconds())
	return t
}

// States of a task, in text format.
const (
	running   = `running_at {} status {state: TASK_STATE_RUNNING containers {id: "c" state: STATE_RUNNING}} `
	starting  = `status {state: TASK_STATE_STARTING containers {id: "c" state: STATE_STARTING}} `
	completed = `status {state: TASK_STATE_COMPLETE containers {id: "c" state: STATE_EXITED}} `
	crashed   = `status {state: TASK_STATE_FAILED err: "exit 3" containers {id: "c" state: STATE_EXITED exit_code: 3}} `
	unplaced  = `status {state: TASK_STATE_PENDING err: "no room"} `
	// delayed waits for a restart delay that ends at second 11.
	delayed = "desired: TASK_STATE_READY restarted: 2 attempt: 2 start_after {seconds: 11} status {state: TASK_STATE_READY} "
	// stopping is added to another state.
	stopping = "desired: TASK_STATE_SHUTDOWN desired_at {} "
)

// scene describes the workload "web".
type scene struct {
	// spec has additional fields of the workload's spec, in YAML.
	spec string
	// service has additional fields of its service, in text format.
	service string
	// tasks are named t1, t2 and so on, and tN was created at second N. By default, a task is in slot 1, should run,
	// and is on node 1 unless it is pending.
	tasks tasks
}

type tasks []string

// stage returns a world with a scene, whose service has one replica by default.
func stage(t *testing.T, resource string, s scene, others ...kinds.Object) *world {
	t.Helper()
	svc := serviceOf(resource, 1, 1)
	svc.CreatedAt = &timestamppb.Timestamp{}
	owner := kubetest.Object(t, resource, "metadata: {uid: uid-web, generation: 1}", kubetest.Nest("spec", s.spec))
	u := &update{Documents: documents(append(others, owner)...), Services: []*clusterpb.Service{kubetest.Merge(t, svc, s.service)}}
	for i, text := range s.tasks {
		task := proto.CloneOf(taskOf(svc, i+1, 1, lifecycle.New))
		task.CreatedAt.Seconds = int64(i + 1)
		task.Status.AppliedAt.Seconds = int64(i + 1)
		kubetest.Merge(t, task, text)
		if task.GetStatus().GetState() == lifecycle.Pending {
			task.NodeId = ""
			task.Attachments = nil
		}
		u.Tasks = append(u.Tasks, task)
	}
	w := newWorld(t)
	w.apply(u)
	return w
}

// all returns the objects of a type, ordered by name.
func all[T kinds.Object](w *world) (list []T) {
	for _, key := range slices.SortedFunc(maps.Keys(w.objects), Key.compare) {
		if obj, ok := w.objects[key].(T); ok {
			list = append(list, obj)
		}
	}
	return list
}

// second returns a time in the first minute of a scene, in YAML.
func second(n int) string { return fmt.Sprintf("'1970-01-01T00:00:%02dZ'", n) }
