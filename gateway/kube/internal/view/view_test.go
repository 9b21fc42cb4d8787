package view

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

func TestDeploymentIsCompleteOnlyAfterItsRollout(t *testing.T) {
	w := newWorld(t)
	expect := func(want string) {
		t.Helper()
		s := get[*appsv1.Deployment](w, "web").Status
		if got := fmt.Sprint(s.Replicas, s.UpdatedReplicas, s.AvailableReplicas, " ", s.Conditions[1].Reason); got != want || s.ObservedGeneration != 1 {
			t.Fatalf("got %s at generation %d, want %s", got, s.ObservedGeneration, want)
		}
	}
	first, second := deploy(1, 1), deploy(1, 2)
	w.apply(first)
	expect("0 0 0 ReplicaSetUpdated")
	w.tasks(taskOf(first.GetServices()[0], 1, 1, lifecycle.Running))
	expect("1 1 1 NewReplicaSetAvailable")

	svc := second.GetServices()[0]
	svc.Update = &clusterpb.UpdateStatus{State: clusterpb.UpdateStatus_STATE_UPDATING, StartedAt: at(1)}
	w.apply(second)
	expect("1 0 1 ReplicaSetUpdated")
	w.tasks(taskOf(svc, 2, 1, lifecycle.Starting))
	expect("2 1 1 ReplicaSetUpdated")
	if old := get[*corev1.Pod](w, "web-h1-t1"); old.Spec.Containers[0].Image != "image-h1" || old.OwnerReferences[0].Name != "web-h1" {
		t.Errorf("the old pod shows %s of %v", old.Spec.Containers[0].Image, old.OwnerReferences)
	}
	late := taskOf(svc, 2, 1, lifecycle.Starting)
	late.Status.AppliedAt = at(700)
	w.tasks(late)
	expect("2 1 1 ProgressDeadlineExceeded")

	w.tasks(taskOf(svc, 2, 1, lifecycle.Running), desiring(lifecycle.Shutdown, taskOf(first.GetServices()[0], 1, 1, lifecycle.Running)))
	expect("1 1 1 NewReplicaSetAvailable")
	w.expectRow(get[*corev1.Pod](w, "web-h1-t1"), "1/1 Terminating")
	w.expectRow(get[*appsv1.ReplicaSet](w, "web-h1"), "0 0 0")
	w.tasks(desiring(lifecycle.Shutdown, taskOf(first.GetServices()[0], 1, 1, lifecycle.Shutdown)))
	if w.count(kinds.Pods) != 1 {
		t.Errorf("%d pods remain, want 1", w.count(kinds.Pods))
	}
}

func TestCostFollowsTheChange(t *testing.T) {
	const replicas = 1200
	w, u := newWorld(t), deploy(replicas, 1)
	u.Documents = append(u.Documents, documents(webService())...)
	for n := 1; n <= replicas; n++ {
		u.Tasks = append(u.Tasks, taskOf(u.GetServices()[0], n, uint32(n), lifecycle.Running))
	}
	w.apply(u)
	if events := w.count(kinds.Events); events != 2*normalEventSlots+1 {
		t.Errorf("%d events, want %d", events, 2*normalEventSlots+1)
	}
	u.Tasks[500].Status.Unready = true
	// Expect six changes: the pod, its Deployment with its event, its ReplicaSet, one EndpointSlice and the Endpoints.
	if changes := w.tasks(u.GetTasks()[500]); len(changes) != 6 {
		t.Errorf("one task update rendered %d objects, want 6", len(changes))
	}
	w.expectRow(get[*corev1.Endpoints](w, "web"), "10.1.0.1:80,10.1.0.2:80,10.1.0.3:80 + 996 more...")
	if changes := w.apply(deploy(replicas+1, 2)); len(changes) != 5 {
		t.Errorf("a new revision rendered %d objects, want the Deployment, two ReplicaSets, and the old and the new event", len(changes))
	}
}

func TestWaitingReasons(t *testing.T) {
	svc := serviceOf(kinds.Pods, 1, 1)
	restarted := func(desired clusterpb.TaskState, state clusterpb.TaskState) *clusterpb.Task {
		t := desiring(desired, taskOf(svc, 2, 1, state))
		t.Restarted = 4
		return t
	}
	unpulled := taskOf(svc, 1, 1, lifecycle.Rejected)
	unpulled.Status.Failure = clusterpb.TaskStatus_FAILURE_IMAGE_NOT_FOUND
	unplaced := taskOf(svc, 1, 1, lifecycle.Pending)
	retry := restarted(lifecycle.Pending, lifecycle.New)
	unplaced.NodeId, retry.NodeId = "", ""
	for want, tasks := range map[string][]*clusterpb.Task{
		"Pending 0/1 Pending 0":                    nil,
		"Pending 0/1 ContainerCreating 0":          {taskOf(svc, 1, 1, lifecycle.Preparing)},
		"Pending 0/1 ErrImagePull 0":               {unpulled},
		"Pending 0/1 ImagePullBackOff 0":           {unpulled, retry},
		"Pending 0/1 CreateContainerConfigError 0": {unplaced},
		"Running 0/1 Running 0":                    {taskOf(svc, 1, 1, lifecycle.Starting)},
		"Running 0/1 Error 0":                      {taskOf(svc, 1, 1, lifecycle.Failed)},
		"Running 0/1 CrashLoopBackOff 4":           {taskOf(svc, 1, 1, lifecycle.Failed), restarted(lifecycle.Ready, lifecycle.Ready)},
		"Running 1/1 Running 4":                    {taskOf(svc, 1, 1, lifecycle.Failed), restarted(lifecycle.Running, lifecycle.Running)},
	} {
		w := newWorld(t)
		svc.Spec.Blocked = map[bool]string{true: "a ConfigMap is missing"}[strings.Contains(want, "Config")]
		w.apply(&update{Documents: documents(&corev1.Pod{ObjectMeta: meta("web"), Spec: template("a").Spec}), Services: []*clusterpb.Service{svc}, Tasks: tasks})
		p := get[*corev1.Pod](w, "web")
		var restarts int32
		for _, s := range p.Status.ContainerStatuses {
			restarts = s.RestartCount
		}
		if got := fmt.Sprintf("%s %s %s %d", p.Status.Phase, Row(p).Cells[1], Row(p).Cells[2], restarts); got != want || p.UID != "uid-web" {
			t.Errorf("got %s with UID %s, want %s", got, p.UID, want)
		}
	}
}

func TestStatefulSetPodIsDeletedBeforeItsSuccessorAppears(t *testing.T) {
	w, svc := newWorld(t), serviceOf(kinds.StatefulSets, 1, 1)
	w.apply(&update{
		Documents: documents(&appsv1.StatefulSet{ObjectMeta: meta("web"), Spec: appsv1.StatefulSetSpec{Template: template("a")}}),
		Services:  []*clusterpb.Service{svc},
		Tasks:     []*clusterpb.Task{desiring(lifecycle.Shutdown, taskOf(svc, 1, 1, lifecycle.Running)), taskOf(svc, 2, 1, lifecycle.Ready)},
	})
	w.expectRow(get[*corev1.Pod](w, "web-0"), "1/1 Terminating")
	changes := slices.DeleteFunc(w.tasks(desiring(lifecycle.Shutdown, taskOf(svc, 1, 1, lifecycle.Shutdown))), func(c Change) bool { return c.Key.Resource != kinds.Pods })
	if len(changes) != 2 || changes[0].Object != nil || changes[1].Object.GetUID() != "t2" {
		t.Errorf("got %v, want a removal and the successor", changes)
	}
}

func TestDaemonSetExpectsEveryEligibleNode(t *testing.T) {
	w, svc := newWorld(t), serviceOf(kinds.DaemonSets, 0, 1)
	w.apply(&update{Documents: documents(&appsv1.DaemonSet{ObjectMeta: meta("web"), Spec: appsv1.DaemonSetSpec{Template: template("a")}}), Services: []*clusterpb.Service{svc}})
	w.expectRow(get[*appsv1.DaemonSet](w, "web"), "2 0 0 0 0")
	w.tasks(taskOf(svc, 1, 1, lifecycle.Running))
	w.expectRow(get[*appsv1.DaemonSet](w, "web"), "2 1 1 1 1")
	tainted := testNode(2, clusterpb.NodeStatus_STATE_READY)
	tainted.Spec = &clusterpb.NodeSpec{Taints: []string{"gpu:no-schedule"}}
	w.apply(&update{Nodes: []*clusterpb.Node{tainted}})
	w.expectRow(get[*appsv1.DaemonSet](w, "web"), "1 1 1 1 1")
}

func TestCronJobShowsItsRetainedRuns(t *testing.T) {
	w, svc := newWorld(t), serviceOf(kinds.CronJobs, 0, 1)
	c := &batchv1.CronJob{ObjectMeta: meta("web"), Spec: batchv1.CronJobSpec{SuccessfulJobsHistoryLimit: new(int32(1))}}
	c.Spec.JobTemplate.Spec.Template = template("a")
	c.Spec.JobTemplate.Spec.Template.Spec.RestartPolicy = corev1.RestartPolicyNever
	svc.Job = &clusterpb.JobStatus{Runs: []*clusterpb.JobRun{
		{Number: 1, State: clusterpb.JobRun_STATE_COMPLETED}, {Number: 2, State: clusterpb.JobRun_STATE_COMPLETED},
	}}
	tasks := []*clusterpb.Task{taskOf(svc, 1, 1, lifecycle.Complete), taskOf(svc, 2, 1, lifecycle.Failed), taskOf(svc, 3, 1, lifecycle.Complete)}
	tasks[0].Run, tasks[1].Run, tasks[2].Run, tasks[2].Restarted = 1, 2, 2, 1
	w.apply(&update{Documents: documents(c), Services: []*clusterpb.Service{svc}, Tasks: tasks})
	j := get[*batchv1.Job](w, "web-2")
	w.expectRow(j, "Complete 1/1")
	w.expectRow(get[*corev1.Pod](w, "web-2-t2"), "0/1 Error")
	p := get[*corev1.Pod](w, "web-2-t3")
	if w.count(kinds.Jobs) != 1 || w.count(kinds.Pods) != 2 || j.Status.Failed != 1 || !metav1.IsControlledBy(p, j) || p.Labels[batchv1.ControllerUidLabel] != string(j.UID) {
		t.Errorf("%d Jobs, %d pods, status %v, pod %v", w.count(kinds.Jobs), w.count(kinds.Pods), j.Status, p.ObjectMeta)
	}
}

func TestBudgetCountsServingPods(t *testing.T) {
	w, u := newWorld(t), deploy(2, 1)
	svc := u.GetServices()[0]
	u.Documents = append(u.Documents, documents(&policyv1.PodDisruptionBudget{ObjectMeta: meta("web"), Spec: policyv1.PodDisruptionBudgetSpec{
		Selector: new(metav1.LabelSelector), MaxUnavailable: new(intstr.FromString("50%")),
	}})...)
	u.Tasks = []*clusterpb.Task{taskOf(svc, 1, 1, lifecycle.Running), taskOf(svc, 2, 2, lifecycle.Running)}
	w.apply(u)
	w.expectRow(get[*policyv1.PodDisruptionBudget](w, "web"), "N/A 50% 1")
	w.tasks(desiring(lifecycle.Shutdown, u.GetTasks()[0]))
	w.expectRow(get[*policyv1.PodDisruptionBudget](w, "web"), "N/A 50% 0")
}

func TestLoadBalancerIsPendingWhileItsPortIsTaken(t *testing.T) {
	w, svc := newWorld(t), webService()
	svc.Spec.Type = corev1.ServiceTypeLoadBalancer
	port := &clusterpb.BalancerPort{Port: 8111, Published: []*clusterpb.PublishedPort{{Port: 30001}}}
	balancers := []*clusterpb.Balancer{{
		Spec: &clusterpb.BalancerSpec{Stack: "shop", Name: "web"}, Virtual: &clusterpb.Attachment{Addresses: []string{"10.1.9.9"}}, Ports: []*clusterpb.BalancerPort{port},
	}}
	w.apply(&update{Documents: documents(svc), Balancers: balancers})
	w.expectRow(get[*corev1.Service](w, "web"), "LoadBalancer 10.1.9.9 <pending> 8111:30001/TCP")
	port.Published = append(port.Published, &clusterpb.PublishedPort{Port: 8111})
	w.apply(&update{Balancers: balancers})
	w.expectRow(get[*corev1.Service](w, "web"), "LoadBalancer 10.1.9.9 192.0.2.1,192.0.2.2 8111:30001/TCP")
}

func TestNodeSpecInvertsTheRendering(t *testing.T) {
	n := testNode(1, clusterpb.NodeStatus_STATE_READY)
	edited := renderNode(n, "node1")
	edited.Labels["zone"], edited.Spec.Unschedulable = "a", true
	edited.Spec.Taints = []corev1.Taint{{Key: "gpu", Value: "yes", Effect: corev1.TaintEffectNoExecute}}
	spec, errs := NodeSpec(n, edited)
	n.Spec = spec
	edited.Spec.Taints = append(edited.Spec.Taints, corev1.Taint{Key: corev1.TaintNodeUnschedulable, Effect: corev1.TaintEffectNoSchedule})
	if got := renderNode(n, "node1"); len(errs) > 0 || len(spec.GetLabels()) != 1 || got.String() != edited.String() {
		t.Errorf("got %v, %v, want %v", got, errs, edited)
	}
	edited.Labels[corev1.LabelHostname], edited.Spec.Taints[0].Effect = "other", corev1.TaintEffectPreferNoSchedule
	if _, errs := NodeSpec(n, edited); len(errs) != 2 {
		t.Errorf("got %v, want errors for the label and the effect", errs)
	}
}

func TestEveryRowMatchesItsColumns(t *testing.T) {
	for _, r := range kinds.All() {
		if row, columns := Row(r.Stored().New()), Columns(r.Plural); len(row.Cells) != len(columns) {
			t.Errorf("%s: %d cells for %d columns", r.Plural, len(row.Cells), len(columns))
		}
	}
}

// TestIncrementalEqualsFresh applies random changes, and compares the result with the objects of a manager that has
// just started.
func TestIncrementalEqualsFresh(t *testing.T) {
	states := []clusterpb.TaskState{lifecycle.Pending, lifecycle.Ready, lifecycle.Running, lifecycle.Running, lifecycle.Failed, lifecycle.Shutdown}
	for seed := range uint64(5) {
		random, w := rand.New(rand.NewPCG(seed, 0)), newWorld(t)
		docs, tasks, last := make(map[string]*clusterpb.Document), make(map[string]*clusterpb.Task), deploy(3, 1)
		node := testNode(1, clusterpb.NodeStatus_STATE_READY)
		for step, u := 0, last; step < 60; step++ {
			w.apply(u)
			for _, d := range u.GetDocuments() {
				docs[d.GetId()] = d
			}
			fresh := newWorld(t)
			fresh.apply(&update{
				Documents: slices.Collect(maps.Values(docs)), Tasks: slices.Collect(maps.Values(tasks)), Services: last.GetServices(), Nodes: []*clusterpb.Node{node},
			})
			expectSameObjects(t, fmt.Sprint("seed ", seed, ", step ", step), w.objects, fresh.objects)
			switch n := random.IntN(12); random.IntN(8) {
			case 0:
				last = deploy(int32(n), random.Uint64N(3)+1)
				u = last
			case 1:
				u = &update{Documents: documents(webService())}
			case 2:
				u = &update{GoneDocuments: []string{[]string{"shop/services/web", "shop/replicasets/web-h1"}[n%2]}}
				delete(docs, u.GetGoneDocuments()[0])
			case 3:
				u = &update{GoneTasks: []string{fmt.Sprint("t", n)}}
				delete(tasks, u.GetGoneTasks()[0])
			case 4:
				node = testNode(1, clusterpb.NodeStatus_STATE_DOWN+clusterpb.NodeStatus_State(n%2))
				u = &update{Nodes: []*clusterpb.Node{node}}
			default:
				task := taskOf(last.GetServices()[0], n, uint32(n%3*60+1), states[random.IntN(len(states))])
				task.Desired = []clusterpb.TaskState{lifecycle.Running, lifecycle.Running, lifecycle.Shutdown}[random.IntN(3)]
				u, tasks[task.GetId()] = &update{Tasks: []*clusterpb.Task{task}}, task
			}
		}
	}
}

func expectSameObjects(t *testing.T, stage string, got, want map[Key]kinds.Object) {
	t.Helper()
	for _, key := range slices.Concat(slices.Collect(maps.Keys(got)), slices.Collect(maps.Keys(want))) {
		a, _ := json.Marshal(got[key])
		if b, _ := json.Marshal(want[key]); string(a) != string(b) {
			t.Fatalf("%s: %v is\n%s\nwant\n%s", stage, key, a, b)
		}
	}
}

func TestDeletionLeavesNothingBehind(t *testing.T) {
	w, u := newWorld(t), deploy(1, 1)
	builtin, units := len(w.objects), len(w.state.outputs)
	u.Documents, u.Tasks = append(u.Documents, documents(webService())...), []*clusterpb.Task{taskOf(u.GetServices()[0], 1, 1, lifecycle.Running)}
	w.apply(u)
	w.apply(&update{GoneDocuments: []string{"shop/deployments/web", "shop/replicasets/web-h1", "shop/services/web"}, GoneServices: []string{kinds.Deployments}})
	w.expectRow(get[*corev1.Pod](w, "web-h1-t1"), "1/1 Terminating")
	w.apply(&update{GoneTasks: []string{"t1"}})
	if s := w.state; len(w.objects) != builtin || len(s.outputs) != units || len(s.documents)+len(s.workloads.byName)+len(s.workloads.byOwner)+len(s.workloads.byTask) > 0 {
		t.Errorf("objects %v, state %+v", slices.Collect(maps.Keys(w.objects)), s)
	}
}
