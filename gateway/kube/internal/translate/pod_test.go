package translate_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/credential"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/template"
)

func TestEnvironment(t *testing.T) {
	c := newCluster(t)
	c.put(object("v1", "ConfigMap", "conf", "data: {B: '2', A: '{{1'}"))
	r := c.put(workload("StatefulSet", "", nginx(`resources: {limits: {cpu: 1500m, memory: 64Mi}}, envFrom: [{prefix: C_, configMapRef: {name: conf}}], env: [
  {name: TEXT, value: 'a{{{.Task.ID}} $(C_B)'}, {name: PASSWORD, value: overridden},
  {name: PASSWORD, valueFrom: {secretKeyRef: {name: db, key: password}}},
  {name: OPTIONAL, valueFrom: {configMapKeyRef: {name: conf, key: none, optional: true}}},
  {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}, {name: NS, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}},
  {name: CORES, valueFrom: {resourceFieldRef: {resource: limits.cpu}}}, {name: MIB, valueFrom: {resourceFieldRef: {resource: requests.memory, divisor: 1Mi}}}]`)))
	blocked := service(t, r)
	kubetest.Equal(t, "blocked", blocked.GetBlocked(), `secret "db" not found`)

	r = c.put(object("v1", "Secret", "db", "stringData: {password: hunter2}"))
	s := service(t, r)
	kubetest.Equal(t, "blocked", s.GetBlocked(), "")
	kubetest.Equal(t, "same task", spec.SameTask(blocked.GetTask(), s.GetTask(), nil, nil), true)
	kubetest.Equal(t, "secret in the spec", strings.Contains(s.String(), "hunter2"), false)
	ref := pod.Main(s.GetTask()).GetFiles()[0]
	kubetest.Equal(t, "kind", ref.GetKind(), clusterpb.FileKind_FILE_KIND_SECRET)
	kubetest.Equal(t, "file", content(t, r, ref), "C_A={{1 C_B=2 PASSWORD=hunter2 NS=shop CORES=2 MIB=64")
	kubetest.Equal(t, "no_roll", fmt.Sprint(r.GetNoRoll()), "["+ref.GetName()+"]")
	task, err := spec.Expand(&clusterpb.Task{Id: "0123456789", Slot: 2, Spec: s.GetTask()}, template.Node{})
	if err != nil {
		t.Fatal(err)
	}
	kubetest.Equal(t, "env", fmt.Sprint(pod.Main(task.GetSpec()).GetEnv()), "[TEXT=a{{{.Task.ID}} $(C_B) POD=web-1]")

	r = c.delete(kinds.Secrets, "db")
	kubetest.Equal(t, "after the deletion", service(t, r).GetBlocked()+" "+content(t, r, ref)+removed(r), `secret "db" not found (not written)`)
	kubetest.Equal(t, "unused file", removed(c.put(workload("StatefulSet", "", nginx("")))), "secret shop_web_sts.env")
}

func TestProjectedVolumes(t *testing.T) {
	c := newCluster(t)
	c.put(object("v1", "ConfigMap", "conf", "data: {a.conf: '{{a}}', empty: ''}\nbinaryData: {bin: QUI=}"))
	c.put(object("v1", "Secret", "tls", "stringData: {key: k, unused: u}"))
	r := c.put(workload("Deployment", "", `volumes: [{name: conf, configMap: {name: conf}}, {name: tmp, emptyDir: {medium: Memory, sizeLimit: 1Mi}},
  {name: all, projected: {defaultMode: 0400, sources: [{secret: {name: tls, items: [{key: key, path: d/key, mode: 0755}]}},
    {configMap: {name: conf, items: [{key: a.conf, path: a}]}}, {secret: {name: none, optional: true}},
    {downwardAPI: {items: [{path: uid, fieldRef: {fieldPath: metadata.uid}}]}}]}}], `+
		nginx(`env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}], volumeMounts: [{name: conf, mountPath: /etc/app/},
  {name: conf, mountPath: /etc/app/one, subPath: empty}, {name: all, mountPath: all}, {name: tmp, mountPath: /etc/app/tmp, subPathExpr: 'x/$(NODE)'}]`)))
	main := pod.Main(service(t, r).GetTask())
	var got []string
	for _, ref := range main.GetFiles() {
		got = append(got, fmt.Sprint(ref.GetKind(), " ", ref.GetTarget(), " ", content(t, r, ref)))
	}
	kubetest.Equal(t, "files", strings.Join(got, "\n"), `FILE_KIND_CONFIG /etc/app a.conf:644={{a}} bin:644=AB empty:644= one:444= tmp/.mountpoint:444=
FILE_KIND_CONFIG /etc/app/one .:644=
FILE_KIND_SECRET /all a:400={{"{"}}{{"{"}}a}} d/key:755=k uid:400={{.Task.ID}}`)
	kubetest.Equal(t, "only the subPath does not roll", fmt.Sprint(r.GetNoRoll()), "["+main.GetFiles()[1].GetName()+"]")
	kubetest.EqualProto(t, "mounts", main.GetMounts()[0], `target: "/etc/app/tmp" pod {name: "tmp" subpath: "x/{{.Node.Hostname}}" memory: true size_bytes: 1048576}`)
}

func TestClaimBlocksUntilItExists(t *testing.T) {
	c := newCluster(t)
	before := service(t, c.put(workload("Deployment", "", "volumes: [{name: v, persistentVolumeClaim: {claimName: data}}], "+nginx("volumeMounts: [{name: v, mountPath: /v}]"))))
	kubetest.Equal(t, "blocked", before.GetBlocked(), `persistentvolumeclaim "data" not found`)
	r := c.put(object("v1", "PersistentVolumeClaim", "data", "spec: {accessModes: [ReadWriteOncePod], resources: {requests: {storage: 1Gi}}}"))
	kubetest.Equal(t, "blocked", service(t, r).GetBlocked(), "")
	kubetest.EqualProto(t, "policy", r.GetObjects().GetVolumes()[0].GetPolicy(), "scope: SCOPE_SINGLE sharing: SHARING_NONE")
	r = c.delete(kinds.PersistentVolumeClaims, "data")
	kubetest.Equal(t, "removed", removed(r), "volume shop_data")
	kubetest.Equal(t, "running pods stay", spec.SameTask(before.GetTask(), service(t, r).GetTask(), nil, nil), true)
}

func TestContainers(t *testing.T) {
	task := service(t, newCluster(t).put(object("v1", "Pod", "web", `spec: {terminationGracePeriodSeconds: 5,
  securityContext: {runAsUser: 1, runAsGroup: 2, runAsNonRoot: true, fsGroup: 3},
  initContainers: [{name: setup, image: 'a:1', securityContext: {runAsUser: 4}}, {name: proxy, image: 'a:1', restartPolicy: Always}],
  containers: [{name: app, image: a, ports: [{name: http, containerPort: 81}], env: [{name: U, value: me}],
    resources: {requests: {memory: 1Mi}, limits: {cpu: 500m, example.com/gpu: 1}},
    securityContext: {allowPrivilegeEscalation: false, capabilities: {add: [NET_ADMIN, KILL], drop: [ALL, KILL]}},
    livenessProbe: {exec: {command: [ping, $(U), $(X), $$]}}, lifecycle: {preStop: {sleep: {seconds: 3}}},
    readinessProbe: {successThreshold: 2, initialDelaySeconds: 4, httpGet: {port: http, path: 'ok?a b', scheme: HTTPS, httpHeaders: [{name: Host, value: h}]}}},
    {name: main, image: 'a:1'}]}`))).GetTask()
	var got []string
	for _, c := range task.GetContainers()[1:] {
		got = append(got, fmt.Sprint(c.GetName()[:5], " ", c.GetRole(), " ", c.GetConcurrent(), " ", c.GetUser()))
	}
	kubetest.Equal(t, "containers", strings.Join(got, ", "), "setup ROLE_INIT false 4:2, proxy ROLE_SIDECAR false 1:2, main- ROLE_SIDECAR true 1:2")
	kubetest.EqualProto(t, "container", pod.Main(task), `image: "a" pull: PULL_ALWAYS expand: true termination_log {path: "/dev/termination-log"} env: "U=me" user: "1:2" non_root: true no_new_privileges: true
		cap_add: "CAP_NET_ADMIN" cap_drop: ["ALL", "CAP_KILL"] stop_grace_period {seconds: 5} pre_stop {sleep {seconds: 3}}
		health {test: ["CMD", "ping", "me", "$(X)", "$"] assume_healthy: true initial_delay {} interval {seconds: 10} timeout {seconds: 1} retries: 3}
		readiness {http: "81/ok?a%20b" https: true headers: "Host: h" successes: 2 initial_delay {seconds: 4} interval {seconds: 10} timeout {seconds: 1} retries: 3}`)
	kubetest.EqualProto(t, "reservations", task.GetReservations(), `nano_cpus: 500000000 memory_bytes: 4194304 generic {kind: "example.com/gpu" amount: 1}`)
	kubetest.Equal(t, "fs_group", task.GetFsGroup(), 3)
}

func TestPlacement(t *testing.T) {
	s := service(t, newCluster(t).put(workload("Deployment", "", nginx("")+`, nodeSelector: {kubernetes.io/os: linux},
  tolerations: [{operator: Exists}, {key: gpu, value: 'yes', effect: NoSchedule}, {key: soft, effect: PreferNoSchedule}],
  topologySpreadConstraints: [{maxSkew: 1, topologyKey: zone, whenUnsatisfiable: ScheduleAnyway}],
  affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [
      {matchExpressions: [{key: node-role.kubernetes.io/control-plane, operator: DoesNotExist}]}, {matchExpressions: [{key: disk, operator: Exists}]}]}},
    podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: kubernetes.io/hostname, labelSelector: {}, matchLabelKeys: [app]}]}}`)))
	const linux = `requirements {key: "node.platform.os" operator: OPERATOR_IN values: "linux"}`
	kubetest.EqualProto(t, "placement", s.GetTask().GetPlacement(), `tolerations: ["*", "gpu=yes:no-schedule"] stays {toleration: "*"} spread: "node.labels.zone"
		node_selectors {requirements {key: "node.role" operator: OPERATOR_NOT_IN values: "manager"} `+linux+`}
		node_selectors {requirements {key: "node.labels.disk" operator: OPERATOR_EXISTS} `+linux+`}
		task_affinities {anti: true topology: "node.hostname" tasks {stack: "shop" labels {requirements {key: "app" operator: OPERATOR_IN values: "web"}}}}`)
}

func TestPullSecretOfTheServiceAccount(t *testing.T) {
	c := newCluster(t)
	c.put(object("v1", "Secret", "pull", "type: kubernetes.io/dockerconfigjson\n"+`stringData: {.dockerconfigjson: '{"auths": {
  "https://index.docker.io/v1/": {"auth": "aHViOmE6Yg=="}, "*.example.com": {"username": "any"}, "r.example.com/team": {"username": "team"}}}'}`))
	c.put(object("v1", "ServiceAccount", "default", "imagePullSecrets: [{name: pull}]"))
	for image, want := range map[string]string{
		"nginx": "hub a:b", "r.example.com/team/app": "team ", "r.example.com/teams/app": "any ", "a.b.example.com/app": " ", "example.org/app": " ",
	} {
		s := service(t, c.put(workload("Deployment", "", "containers: [{name: app, image: "+image+"}]")))
		login, err := credential.Parse(pod.Main(s.GetTask()).GetRegistryAuth())
		if err != nil {
			t.Fatal(err)
		}
		kubetest.Equal(t, image, login.Username+" "+login.Password, want)
	}
}
