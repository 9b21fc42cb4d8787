package kubediff

import (
	"cmp"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/muster/muster/integration/pack"
)

// behavior is one case.
type behavior struct {
	Name string
	// Last is set for a case that disturbs the others, and therefore runs after them.
	Last    bool
	Objects []object
	Steps   string

	group string
}

// fields is a part of a manifest.
type fields = map[string]any

// object is the shorthand for a manifest.
type object struct {
	// Is has the form KIND/NAME.
	Is string
	// Metadata, Spec and Rest belong to the object itself.
	Metadata, Spec fields
	Rest           fields `yaml:",inline"`
	// Job has further fields of the spec of a CronJob's Jobs.
	Job fields
	// Pod is the spec of a pod or of a pod template.
	Pod fields
	// Sh is the script of the container "main", by default "exec idle". Main has that container's other fields.
	Sh   string
	Main fields
	// Init and More are the init containers and the other containers. Their key "sh" is a script.
	Init, More []fields
	// Volumes has the source of each volume. A container without volumeMounts mounts each at /NAME.
	Volumes map[string]fields
	// Host adds the volume "host": a directory that outlives pods, and that steps can use.
	Host bool
}

var kinds = map[string]struct{ version, name string }{
	"configmap":      {"v1", "ConfigMap"},
	"cronjob":        {"batch/v1", "CronJob"},
	"daemonset":      {"apps/v1", "DaemonSet"},
	"deployment":     {"apps/v1", "Deployment"},
	"endpoint":       {"v1", "Endpoints"},
	"ingressclass":   {"networking.k8s.io/v1", "IngressClass"},
	"event":          {"v1", "Event"},
	"job":            {"batch/v1", "Job"},
	"namespace":      {"v1", "Namespace"},
	"networkpolicy":  {"networking.k8s.io/v1", "NetworkPolicy"},
	"pv":             {"v1", "PersistentVolume"},
	"pvc":            {"v1", "PersistentVolumeClaim"},
	"storageclass":   {"storage.k8s.io/v1", "StorageClass"},
	"node":           {"v1", "Node"},
	"pod":            {"v1", "Pod"},
	"replicaset":     {"apps/v1", "ReplicaSet"},
	"secret":         {"v1", "Secret"},
	"service":        {"v1", "Service"},
	"serviceaccount": {"v1", "ServiceAccount"},
	"statefulset":    {"apps/v1", "StatefulSet"},
}

func (o object) manifest(hostDir string) fields {
	kind, name, _ := strings.Cut(o.Is, "/")
	labels, pod := fields{"app": name}, o.podSpec(hostDir)
	job := fields{"template": fields{"spec": with(fields{"restartPolicy": "Never"}, pod)}}
	spec := o.Spec
	switch kind {
	case "pod":
		spec = pod
	case "pv":
		spec = with(fields{"accessModes": []string{"ReadWriteOnce"}, "capacity": fields{"storage": "1Gi"}, "hostPath": fields{"path": hostDir}}, spec)
	case "pvc":
		spec = with(fields{"accessModes": []string{"ReadWriteOnce"}, "resources": fields{"requests": fields{"storage": "1Gi"}}}, spec)
	case "job":
		spec = with(job, spec)
	case "cronjob":
		spec = with(fields{"schedule": "* * * * *", "jobTemplate": fields{"spec": with(job, o.Job)}}, spec)
	case "deployment", "statefulset", "daemonset":
		spec = with(fields{"selector": fields{"matchLabels": labels}, "template": fields{"metadata": fields{"labels": labels}, "spec": pod}}, spec)
	}
	manifest := fields{"apiVersion": kinds[kind].version, "kind": kinds[kind].name, "metadata": with(fields{"name": name}, o.Metadata)}
	if spec != nil {
		manifest["spec"] = spec
	}
	return with(manifest, o.Rest)
}

func (o object) podSpec(hostDir string) fields {
	sources := o.Volumes
	if o.Host {
		sources = with(map[string]fields{"host": {"hostPath": fields{"path": hostDir}}}, sources)
	}
	var volumes, mounts []fields
	for _, name := range slices.Sorted(maps.Keys(sources)) {
		volumes = append(volumes, with(fields{"name": name}, sources[name]))
		mounts = append(mounts, fields{"name": name, "mountPath": "/" + name})
	}
	expand := func(short []fields) (containers []fields) {
		for _, c := range short {
			c = with(fields{"image": boxImage, "command": []any{"sh", "-c", c["sh"]}, "volumeMounts": mounts}, c)
			delete(c, "sh")
			containers = append(containers, c)
		}
		return containers
	}
	first := with(fields{"name": "main", "sh": cmp.Or(o.Sh, "exec idle")}, o.Main)
	return with(fields{"volumes": volumes, "initContainers": expand(o.Init), "containers": expand(append([]fields{first}, o.More...))}, o.Pod)
}

// with copies overrides into defaults, and returns defaults.
func with[V any](defaults, overrides map[string]V) map[string]V {
	maps.Copy(defaults, overrides)
	return defaults
}

func loadBehaviors(t *testing.T) (all []behavior) {
	t.Helper()
	for _, file := range glob(t, "testdata/*/*.yaml") {
		for _, b := range readYAML[[]behavior](t, file) {
			b.group = filepath.Base(filepath.Dir(file))
			if b.Steps == "" {
				b.Steps = "await pod/app status.phase=Succeeded\nlogs app"
				pod := &b.Objects[len(b.Objects)-1]
				pod.Pod = with(fields{"restartPolicy": "Never"}, pod.Pod)
			}
			all = append(all, b)
		}
	}
	return all
}

func readYAML[T any](t *testing.T, file string) (value T) {
	t.Helper()
	decoder := yaml.NewDecoder(strings.NewReader(readFile(t, file)))
	decoder.KnownFields(true)
	if err := decoder.Decode(&value); err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	return value
}

func readFile(t *testing.T, file string) string {
	t.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

func glob(t *testing.T, pattern string) []string {
	t.Helper()
	files, err := filepath.Glob(pattern)
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// The registry of these images is a closed port, so that a pull fails at once.
const (
	boxImage  = "127.0.0.1:1/box:1"
	grpcImage = "127.0.0.1:1/etcd:1"
)

// imagesOf returns the images that the cases need.
func imagesOf(t *testing.T, cases []behavior) []pack.Image {
	t.Helper()
	box := pack.Busybox(boxImage)
	box.Config.Entrypoint, box.Config.Cmd = []string{"echo", "entrypoint"}, []string{"cmd"}
	for _, file := range glob(t, "testdata/bin/*") {
		box.Files = append(box.Files, pack.File{Path: "/usr/bin/" + filepath.Base(file), Mode: 0o755, Content: readFile(t, file)})
	}
	for _, b := range cases {
		if slices.ContainsFunc(b.Objects, func(o object) bool { return o.Main["image"] == grpcImage }) {
			return []pack.Image{box, pack.Etcd(grpcImage)}
		}
	}
	return []pack.Image{box}
}
