package server

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"
	corev1 "k8s.io/api/core/v1"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	kubepb "github.com/muster/muster/proto/kube/v1"
	"github.com/muster/muster/proto/lifecycle"
)

const (
	volumes      = "/api/v1/persistentvolumes"
	classes      = "/apis/storage.k8s.io/v1/storageclasses"
	statefulSets = "/apis/apps/v1/namespaces/default/statefulsets"
	hostPath     = "hostPath: {path: /srv}, "
	noClass      = `storageClassName: ""`
)

func volumeManifest(name, size, fields string) string {
	return fmt.Sprintf("metadata: {name: %s, labels: {disk: %[1]s}}\nspec: {accessModes: [ReadWriteOnce, ReadWriteMany], capacity: {storage: %s}, %s}", name, size, fields)
}

func statefulSet(claimFields string) string {
	return database("StatefulSet", "emptyDir: {}", "replicas: 2, volumeClaimTemplates: [{"+strings.Replace(claimManifest("data", "ReadWriteOnce", claimFields), "\n", ", ", 1)+"}]")
}

// expectClaim checks a claim's phase and volume name.
func (c apiClient) expectClaim(name, want string) {
	c.t.Helper()
	claim := decode[corev1.PersistentVolumeClaim](c.t, c.expect("GET "+claims+"/"+name, "", 200))
	if got := strings.TrimSpace(fmt.Sprint(claim.Status.Phase, " ", claim.Spec.VolumeName)); got != want {
		c.t.Errorf("claim %s is %s, want %s", name, got, want)
	}
}

func TestBindingInEitherOrder(t *testing.T) {
	const once = "ReadWriteOnce"
	for name, test := range map[string]struct{ size, volume, mode, claim, want string }{
		"no class":       {"2Gi", "", once, noClass, "Bound a"},
		"manual":         {"2Gi", "storageClassName: manual", once, "storageClassName: manual", "Bound a"},
		"declared class": {"2Gi", "storageClassName: disks", once, "storageClassName: disks", "Bound a"},
		"name":           {"2Gi", "", once, "volumeName: a", "Bound a"},
		"selector":       {"2Gi", "", once, "selector: {matchLabels: {disk: a}}", "Bound a"},
		"reserved":       {"2Gi", "storageClassName: x, claimRef: {namespace: default, name: data}", once, noClass, "Bound a"},
		"other class":    {"2Gi", "storageClassName: manual", once, noClass, "Pending"},
		"other name":     {"2Gi", "", once, "volumeName: b", "Pending b"},
		"other labels":   {"2Gi", "", once, "selector: {matchLabels: {disk: b}}", "Pending"},
		"other claim":    {"2Gi", "claimRef: {namespace: shop, name: data}", once, "volumeName: a", "Pending a"},
		"other mode":     {"2Gi", "", "ReadOnlyMany", noClass, "Pending"},
		"too small":      {"1Gi", "", once, noClass, "Pending"},
		"default class":  {"2Gi", "", once, "", "Bound"},
		"unknown class":  {"2Gi", "", once, "storageClassName: gp2", "Bound"},
	} {
		steps := [][2]string{{volumes, volumeManifest("a", test.size, hostPath+test.volume)}, {claims, claimManifest("data", test.mode, test.claim)}}
		for first := range steps {
			t.Run(fmt.Sprint(name, first), func(t *testing.T) {
				run(t, func(c apiClient) {
					c.create(classes, "metadata: {name: disks}\nprovisioner: kubernetes.io/no-provisioner")
					c.create(steps[first][0], steps[first][1])
					c.create(steps[1-first][0], steps[1-first][1])
					c.expect("PATCH "+claims+"/data", `{"metadata":{"labels":{"a":"b"}}}`, 200)
					c.expectClaim("data", test.want)
					if v := c.daemon.volumes["default_data"]; (v.GetSpec().GetOptions()["device"] == "/srv") != (test.want == "Bound a") {
						c.t.Errorf("the volume is %v", v)
					}
				})
			})
		}
	}
}

func TestVolumeIsRetained(t *testing.T) {
	run(t, func(c apiClient) {
		c.create(volumes, volumeManifest("a", "2Gi", `nfs: {server: "::1", path: /export, readOnly: true}, mountOptions: [hard]`))
		c.create(claims, claimManifest("data", "ReadWriteMany", noClass))
		v := c.daemon.volumes["default_data"]
		if got := fmt.Sprint(v.GetSpec().GetOptions(), v.GetPolicy().GetScope()); got != "map[device:[::1]:/export o:hard,ro type:nfs] SCOPE_MULTI" {
			c.t.Errorf("the volume is %s", got)
		}
		const release = `{"spec":{"claimRef":null}}`
		c.create(claims, claimManifest("b", "ReadWriteOnce", noClass))
		c.expect("PATCH "+volumes+"/a", release, 200)
		c.expect("GET "+volumes+"/a", "", 200, `"phase":"Bound"`, `"name":"data"`)
		c.expect("DELETE "+claims+"/data", "", 200)
		c.expect("GET "+volumes+"/a", "", 200, `"phase":"Released"`)
		c.expectClaim("b", "Pending")
		c.expect("PATCH "+volumes+"/a", release, 200)
		c.expectClaim("b", "Bound a")

		c.expect("DELETE "+volumes+"/a", "", 200)
		awaitJanitor()
		c.expect("GET "+volumes+"/a", "", 200, "deletionTimestamp")
		c.expect("DELETE "+claims+"/b", "", 200)
		awaitJanitor()
		c.expect("GET "+volumes+"/a", "", 404)
	})
}

func TestTemplatesBindTheSmallestVolumeFirst(t *testing.T) {
	run(t, func(c apiClient) {
		c.create(volumes, volumeManifest("a", "9Gi", hostPath))
		c.create(volumes, volumeManifest("b", "3Gi", hostPath))
		c.create(statefulSets, statefulSet(noClass))
		c.expect("PATCH "+statefulSets+"/db/scale", `{"spec":{"replicas":3}}`, 200)
		for ordinal, want := range []string{"Bound b", "Bound a", "Pending"} {
			c.expectClaim(fmt.Sprint("data-db-", ordinal), want)
		}
	})
}

func TestExistingClaimsKeepTheirVolumes(t *testing.T) {
	run(t, func(c apiClient) {
		c.create(statefulSets, statefulSet("storageClassName: fast"))
		task := c.daemon.start("default_db_sts", 1).GetSpec()
		awaitJanitor()
		if got := c.create(volumes, volumeManifest("a", "2Gi", hostPath+"storageClassName: fast")); !strings.Contains(got, "default/data-db-0 keeps") {
			c.t.Errorf("the warnings are %q", got)
		}
		c.expect("PATCH "+claims+"/data-db-0", `{"metadata":{"labels":{"a":"b"}},"status":{"phase":"Pending"}}`, 200)
		c.expect("PATCH "+claims+"/data-db-0", `{"spec":{"volumeName":"a"}}`, 422, "create a new claim")
		c.expect("PATCH "+statefulSets+"/db/scale", `{"spec":{"replicas":4}}`, 200)
		c.expectClaim("data-db-0", "Bound")
		c.expectClaim("data-db-2", "Bound a")
		c.expectClaim("data-db-3", "Bound")
		if !proto.Equal(task, c.daemon.services["default_db_sts"].GetSpec().GetTask()) {
			c.t.Error("the pods changed")
		}
	})
}

func TestRejectedStorage(t *testing.T) {
	run(t, func(c apiClient) {
		c = c.with("Content-Type", "application/yaml")
		for source, want := range map[string]string{
			"":                                   "must specify a volume type",
			"local: {path: /srv}":                "requires node affinity",
			"hostPath: {path: srv}":              "use an absolute path",
			"hostPath: {path: /a, type: Socket}": "use a directory",
			"csi: {driver: a, volumeHandle: b}":  "use hostPath, local or nfs",
			"csi: {}":                            "use hostPath, local or nfs",
		} {
			c.expect("POST "+volumes, volumeManifest("a", "1Gi", source), 422, want)
		}
		c.expect("POST "+classes, "metadata: {name: a}\nprovisioner: ebs.csi.aws.com", 422, "no-provisioner")
		c.expect("DELETE "+classes+"/muster", "", 403, "read-only")
		c.daemon.format = format.Third
		c.createMap("a", "")
		c.expect("POST "+volumes, volumeManifest("a", "1Gi", hostPath), 422, "format 4")
	})
}

func TestClaimStaysUntilItsPodIsDeleted(t *testing.T) {
	run(t, func(c apiClient) {
		const claim = claims + "/data-db-0"
		c.create(statefulSets, statefulSet(""))
		task := c.daemon.start("default_db_sts", 1)
		c.expect("DELETE "+claim, "", 200, "deletionTimestamp")
		c.expect("PATCH "+claim, `{"metadata":{"labels":{"a":"b"}}}`, 200)
		report := func(want string) {
			c.t.Helper()
			c.commit(&kubepb.FollowDocumentsResponse{Tasks: []*clusterpb.Task{task}})
			awaitJanitor()
			c.expect("GET "+claim, "", 200, want)
		}
		replace := func() {
			task = &clusterpb.Task{
				Id: task.GetId() + "x", Predecessor: task.GetId(), ServiceId: task.GetServiceId(), ServiceName: task.GetServiceName(), Slot: 1,
				Spec: task.GetSpec(), CreatedAt: timestamppb.Now(), Desired: lifecycle.Running, Status: &clusterpb.TaskStatus{State: lifecycle.Pending},
			}
		}
		for _, end := range []clusterpb.TaskState{lifecycle.Failed, lifecycle.Shutdown} { // a crash, and a node that shuts down
			task.Desired, task.Status.State = lifecycle.Shutdown, end
			report("deletionTimestamp")
			replace()
			report("deletionTimestamp")
			task.NodeId = "node"
		}
		task.Desired, task.DesiredReason, task.Status.State = lifecycle.Shutdown, lifecycle.StoppedByUser, lifecycle.Running
		report("deletionTimestamp")
		deleted := task
		replace()
		report("deletionTimestamp")
		task = deleted
		task.Status.State = lifecycle.Shutdown
		report("!deletionTimestamp")
	})
}

func TestContainerOnAnotherNodeDoesNotMoveTheVolume(t *testing.T) {
	run(t, func(c apiClient) {
		c.create(volumes, volumeManifest("a", "2Gi", hostPath))
		c.create(claims, claimManifest("data", "ReadWriteOnce", noClass))
		for _, name := range []string{"home", "other"} {
			used := &clusterpb.NodeVolume{Spec: c.daemon.volumes["default_data"].GetSpec(), UsedAt: timestamppb.Now(), Standalone: name == "other"}
			c.commit(&kubepb.FollowDocumentsResponse{Nodes: []*clusterpb.Node{{
				Id: name, Description: &clusterpb.NodeDescription{Hostname: name}, Volumes: []*clusterpb.NodeVolume{used},
			}}})
			awaitJanitor()
			c.expect("GET "+volumes+"/a", "", 200, `"muster.kube.node":"home"`)
		}
	})
}
