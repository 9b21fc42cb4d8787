package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/kube/kubeclaim"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	kubepb "github.com/muster/muster/proto/kube/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/stack"
)

const (
	localPath = "storageClassName: local-path"
	forData   = "claimRef: {namespace: default, name: data}"
)

// addPod creates the Deployment db, which mounts the claim "data", and a task that waits for a node.
func (c apiClient) addPod() {
	c.t.Helper()
	c.create(deployments, database("Deployment", dataClaim, ""))
	c.change(func(d *fakeDaemon) {
		d.tasks["t"] = &clusterpb.Task{
			Id: "t", ServiceId: "default_db", ServiceName: "default_db", Slot: 1, Spec: d.services["default_db"].GetSpec().GetTask(),
			Desired: lifecycle.Running, Status: &clusterpb.TaskStatus{State: lifecycle.Pending},
		}
	})
}

// expectUnprovisioned checks whether the scheduler keeps pods away from a claim.
func (c apiClient) expectUnprovisioned(name string, want bool) {
	c.t.Helper()
	c.daemon.mu.Lock()
	defer c.daemon.mu.Unlock()
	if got := kubeclaim.StateOf(c.daemon.documents["default/persistentvolumeclaims/"+name]).Unprovisioned; got != want {
		c.t.Errorf("claim %s is unprovisioned: %t, want %t", name, got, want)
	}
}

func TestUnusedClaimBindsInEveryOrder(t *testing.T) {
	for name, tt := range map[string]struct{ claim, volume string }{
		"named":         {"", forData},
		"local-path":    {localPath, localPath},
		"unknown class": {"storageClassName: fast", "storageClassName: fast"},
		"retained":      {"storageClassName: keep", "storageClassName: keep"},
	} {
		for _, order := range []string{"cv", "cpv", "pcv", "cvp", "vcp", "pvc", "vpc"} {
			t.Run(name+"/"+order, func(t *testing.T) {
				run(t, func(c apiClient) {
					c.create(classes, retainingClass)
					for _, step := range order {
						switch time.Sleep(janitorInterval * 3 / 4); step {
						case 'c':
							c.create(claims, claimManifest("data", "ReadWriteOnce", tt.claim))
						case 'p':
							c.addPod()
						default:
							if got := c.create(volumes, volumeManifest("a", "2Gi", hostPath+tt.volume)); strings.Contains(got, "claim") {
								c.t.Errorf("the warnings are %q", got)
							}
						}
					}
					awaitJanitor()
					c.expectClaim("data", "Bound a")
					c.expectUnprovisioned("data", false)
					if v := c.daemon.volumes["default_data"]; v.GetSpec().GetOptions()["device"] != "/srv" {
						c.t.Errorf("the volume is %v", v)
					}
				})
			})
		}
	}
}

func TestUsedClaimKeepsItsVolume(t *testing.T) {
	create := func(c apiClient) { c.create(claims, claimManifest("data", "ReadWriteOnce", "")) }
	own := &clusterpb.VolumeSpec{Name: "default_data", Labels: map[string]string{stack.Label: "default"}}
	record := func(v *clusterpb.Volume) func(apiClient) {
		return func(c apiClient) {
			create(c)
			v.Id = own.GetName()
			c.commit(&kubepb.FollowDocumentsResponse{Volumes: []*clusterpb.Volume{v}})
		}
	}
	for name, use := range map[string]func(apiClient){
		"a removed pod": func(c apiClient) {
			create(c)
			c.addPod()
			awaitJanitor()
			c.expect("DELETE "+deployments+"/db", "", 200)
			c.commit(&kubepb.FollowDocumentsResponse{GoneTasks: []string{"t"}, GoneServices: []string{"default_db"}})
		},
		"an earlier release": func(c apiClient) {
			c.change(func(d *fakeDaemon) { d.format = format.Fifth })
			create(c)
			c.change(func(d *fakeDaemon) { d.format = format.Newest })
		},
		"data on a node": func(c apiClient) {
			create(c)
			c.commit(&kubepb.FollowDocumentsResponse{Nodes: []*clusterpb.Node{{Id: "other", Volumes: []*clusterpb.NodeVolume{{Spec: own}}}}})
		},
		"a lost copy":       record(&clusterpb.Volume{Spec: own, Copies: []*clusterpb.VolumeCopy{{Missing: true}}}),
		"a restore":         record(&clusterpb.Volume{Spec: own, Restore: &clusterpb.VolumeRestore{}}),
		"an adopted volume": record(&clusterpb.Volume{Spec: &clusterpb.VolumeSpec{Name: own.GetName()}}),
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(c apiClient) {
				use(c)
				c.expect("PATCH "+claims+"/data", `{"metadata":{"labels":{"a":"b"}}}`, 200)
				if got := c.create(volumes, volumeManifest("a", "2Gi", hostPath+forData)); !strings.Contains(got, "default/data keeps") {
					c.t.Errorf("the warnings are %q", got)
				}
				awaitJanitor()
				c.expectClaim("data", "Bound")
				c.expectUnprovisioned("data", false)
			})
		})
	}
}

func TestClaimIsProvisionedOnlyForAPod(t *testing.T) {
	run(t, func(c apiClient) {
		c.create(claims, claimManifest("data", "ReadWriteOnce", ""))
		c.create(claims, claimManifest("data-db-old", "ReadWriteOnce", ""))
		c.create(statefulSets, statefulSet(""))
		awaitJanitor()
		c.expectUnprovisioned("data-db-0", true)
		c.daemon.start("default_db_sts", 1)
		awaitJanitor()
		for name, want := range map[string]bool{"data-db-0": false, "data-db-1": false, "data-db-old": true, "data": true} {
			c.expectUnprovisioned(name, want)
			c.expect("GET "+claims+"/"+name, "", 200, `"phase":"Bound"`, "!conditions")
		}
	})
}

func TestDeployersClaimTakesOnlyAVolumeThatNamesIt(t *testing.T) {
	run(t, func(c apiClient) {
		c.as("deployer").create(claims, claimManifest("data", "ReadWriteOnce", localPath))
		c.create(claims, claimManifest("admins", "ReadWriteOnce", ""))
		c.as("deployer").expect("PATCH "+claims+"/admins", `{"spec":{"storageClassName":"local-path"}}`, 200)
		c.create(volumes, volumeManifest("a", "2Gi", hostPath+localPath))
		c.expectClaim("data", "Bound")
		c.expectClaim("admins", "Bound")
		c.create(volumes, volumeManifest("b", "2Gi", hostPath+forData))
		c.expectClaim("data", "Bound b")
	})
}

func TestRejectedLateBindingWarnsAndHoldsThePods(t *testing.T) {
	run(t, func(c apiClient) {
		c.create(claims, claimManifest("data", "ReadWriteOnce", ""))
		c.addPod()
		var reject func() error
		reject = func() error {
			c.daemon.beforeWrite = reject
			return errdefs.ErrFailedPrecondition.WithMessage("delete that workload")
		}
		c.change(func(d *fakeDaemon) { d.beforeWrite = func() error { d.beforeWrite = reject; return nil } })
		if got := c.create(volumes, volumeManifest("a", "2Gi", hostPath+forData)); !strings.Contains(got, "its pods wait") || !strings.Contains(got, "delete that workload") {
			c.t.Errorf("the warnings are %q", got)
		}
		awaitJanitor()
		c.change(func(d *fakeDaemon) { d.beforeWrite = nil })
		awaitJanitor()
		c.expectClaim("data", "Bound a")
	})
}

func TestOneVolumeStopsNoOtherClaimOfItsClass(t *testing.T) {
	for _, volumeFirst := range []bool{true, false} {
		run(t, func(c apiClient) {
			steps := [][2]string{{statefulSets, statefulSet(localPath)}, {volumes, volumeManifest("a", "2Gi", hostPath+localPath)}}
			if volumeFirst {
				steps[0], steps[1] = steps[1], steps[0]
			}
			for _, step := range steps {
				c.create(step[0], step[1])
			}
			c.create(volumes, volumeManifest("small", "1Gi", hostPath+localPath))
			if got := c.create(claims, claimManifest("larger", "ReadWriteOnce", localPath)); got != "" {
				c.t.Errorf("the warnings are %q", got)
			}
			for name, want := range map[string]string{"data-db-0": "Bound a", "data-db-1": "Bound", "larger": "Bound"} {
				c.expectClaim(name, want)
			}
		})
	}
}

func TestVolumeOfAnotherNamespaceDoesNotDefineAClass(t *testing.T) {
	run(t, func(c apiClient) {
		c.create(volumes, volumeManifest("a", "2Gi", hostPath+"storageClassName: standard, claimRef: {namespace: shop, name: data}"))
		c.create(claims, claimManifest("data", "ReadWriteOnce", "storageClassName: standard"))
		c.expectClaim("data", "Bound")
	})
}

func TestOnlyANewNamesakeIsWarnedOfAVolumeWithoutAClass(t *testing.T) {
	run(t, func(c apiClient) {
		warnings := c.create(claims, claimManifest("early", "ReadWriteOnce", ""))
		warnings += c.create(volumes, volumeManifest("registry-pv", "2Gi", "nfs: {server: a, path: /a}"))
		warnings += c.create(claims, claimManifest("data", "ReadWriteOnce", "")) + c.create(statefulSets, statefulSet(""))
		if got := c.create(claims, claimManifest("registry-pvc", "ReadWriteOnce", "")); !strings.Contains(got, `registry-pv, create the claim with the class \"\"`) {
			c.t.Errorf("the namesake's warnings are %q", got)
		}
		warnings += c.expect("PATCH "+claims+"/registry-pvc", `{"metadata":{"labels":{"a":"b"}}}`, 200).Header().Get("Warning")
		if warnings != "" {
			c.t.Errorf("the warnings are %q", warnings)
		}
		if got := c.create(volumes, volumeManifest("early-volume", "2Gi", hostPath)); !strings.Contains(got, "default/early keeps") {
			c.t.Errorf("the later volume's warnings are %q", got)
		}
	})
}

func TestDefaultClass(t *testing.T) {
	const mark = `{"metadata":{"annotations":{"storageclass.kubernetes.io/is-default-class":"%t"}}}`
	run(t, func(c apiClient) {
		table := c.accepting("Table")
		table.expect("GET "+classes, "", 200, `"muster (default)"`, `"local-path","rancher.io/local-path","Delete"`)
		c.create(classes, retainingClass)
		for _, class := range []string{"keep", "local-path"} {
			c.expect("PATCH "+classes+"/"+class, fmt.Sprintf(mark, true), 200)
			table.expect("GET "+classes, "", 200, `"`+class+` (default)"`, `!"muster (default)"`)
			c.create(claims, claimManifest(class, "ReadWriteOnce", ""))
			c.expect("PATCH "+claims+"/"+class, `{"spec":{"storageClassName":null}}`, 200, `"storageClassName":"`+class)
			c.expect("PATCH "+classes+"/"+class, fmt.Sprintf(mark, false), 200)
			table.expect("GET "+classes, "", 200, `"muster (default)"`)
		}
		c.expectReclaimPolicy("default_keep", "Retain")
		c.expectReclaimPolicy("default_local-path", "")
	})
}

func TestLocalPathCanBeReplaced(t *testing.T) {
	manifest := "apiVersion: storage.k8s.io/v1\nkind: StorageClass\n" + strings.Replace(retainingClass, "keep", "local-path", 1)
	const class = classes + "/local-path"
	run(t, func(c apiClient) {
		uid := decode[struct{ Metadata struct{ UID string } }](c.t, c.expect("GET "+class, "", 200)).Metadata.UID
		for _, replace := range []func(){
			func() { c.create(classes, manifest) },
			func() {
				c.with("Content-Type", "application/apply-patch+yaml").expect("PATCH "+class+"?fieldManager=a", manifest, 201)
			},
			func() { c.expect("PATCH "+class, `{"reclaimPolicy":"Retain"}`, 200) },
		} {
			replace()
			c.expect("GET "+class, "", 200, `"reclaimPolicy":"Retain"`)
			c.with("Content-Type", "application/yaml").expect("POST "+classes, manifest, 409)
			c.expect("DELETE "+class, "", 200, "!"+uid) // kubectl waits until this UID is gone
			c.expect("GET "+class, "", 200, `"reclaimPolicy":"Delete"`)
		}
		c.expect("DELETE "+class, "", 200, "!"+uid)
	})
}

func TestHelmDoesNotFindTheBuiltinLocalPath(t *testing.T) {
	const class = classes + "/local-path"
	run(t, func(c apiClient) {
		for _, agent := range []string{"Helm/3.19.0", "terraform-provider-helm_v3.0.2/v0.0.0"} {
			helm := c.with("User-Agent", agent)
			helm.expect("GET "+class, "", 404)
			helm.expect("GET "+classes+"/muster", "", 200)
			helm.create(classes, strings.Replace(retainingClass, "keep", "local-path", 1))
			helm.expect("GET "+class, "", 200, `"reclaimPolicy":"Retain"`)
			watch := helm.expect("GET "+classes+"?watch=1", "", 200, "local-path")
			helm.expect("DELETE "+class, "", 200)
			helm.expect("GET "+classes, "", 200, "!local-path")
			if !strings.Contains(watch.Body.String(), `"DELETED"`) {
				t.Errorf("the watch of %s has no deletion: %s", agent, watch.Body)
			}
		}
	})
}

func TestIdleClaimTakesAMatchingVolumeOnlyForItsPod(t *testing.T) {
	run(t, func(c apiClient) {
		c.create(claims, claimManifest("data", "ReadWriteOnce", localPath))
		time.Sleep(2 * time.Minute)
		c.create(volumes, volumeManifest("a", "2Gi", hostPath+localPath))
		awaitJanitor()
		c.create(claims, claimManifest("intended", "ReadWriteOnce", localPath+", volumeName: a"))
		c.expectClaim("intended", "Bound a")
		c.create(volumes, volumeManifest("b", "2Gi", hostPath+localPath))
		c.expectClaim("data", "Bound")
		c.addPod()
		awaitJanitor()
		c.expectClaim("data", "Bound b")
	})
}

func TestClaimIsProvisionedForAPodOfAnEarlierTemplate(t *testing.T) {
	run(t, func(c apiClient) {
		c.create(claims, claimManifest("data", "ReadWriteOnce", ""))
		c.addPod()
		c.expect("PATCH "+deployments+"/db", `{"spec":{"revisionHistoryLimit":0,"template":{"spec":{"volumes":[{"name":"data","emptyDir":{}}]}}}}`, 200)
		c.change(func(d *fakeDaemon) {
			d.tasks["t"].Spec = nil // like the pod of a CronJob, it has no revision
			d.tasks["t"].Status.Err = kubeclaim.WaitReason("data")
		})
		awaitJanitor()
		c.expectUnprovisioned("data", false)
	})
}
