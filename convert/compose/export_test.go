package compose_test

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/muster/muster/convert/compose"
	"github.com/muster/muster/internal/goldentest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/configtree"
	"github.com/muster/muster/proto/file"
)

// roundTrip exports objects, checks that loading the file yields the same objects, and returns the file.
func roundTrip(t *testing.T, objects *clusterpb.ObjectSet) string {
	t.Helper()
	text, trees, err := compose.Export("s", objects)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, archive := range trees {
		must(0, configtree.Unpack(archive, filepath.Join(dir, name), configtree.Access{UID: -1, GID: -1, Mode: 0o644}))
	}
	same(t, "objects of\n"+string(text), exportable(objects), exportable(mustLoad(t, fromText(dir, string(text))).Objects))
	return string(text)
}

// exportable returns objects in a canonical order, without confidential data.
func exportable(objects *clusterpb.ObjectSet) *clusterpb.ObjectSet {
	o := proto.CloneOf(objects)
	o.Files = slices.DeleteFunc(o.GetFiles(), func(f *clusterpb.DeclaredFile) bool {
		return f.GetSpec().GetKind() == file.Secret && len(f.GetContent()) > 0
	})
	byName(o.GetFiles())
	byName(o.GetServices())
	byName(o.GetVolumes())
	slices.SortFunc(o.GetNetworks(), func(a, b *clusterpb.NetworkSpec) int { return cmp.Compare(a.GetName(), b.GetName()) })
	return o
}

func byName[S interface{ GetName() string }, T interface{ GetSpec() S }](list []T) {
	slices.SortStableFunc(list, func(a, b T) int { return cmp.Compare(a.GetSpec().GetName(), b.GetSpec().GetName()) })
}

// kubernetesOnly lists the fields that only the Kubernetes API sets, by message.
var kubernetesOnly = map[protoreflect.Name]string{
	"ServiceSpec":   "task_labels isolated blocked slot_order orphaned task_policies",
	"TaskSpec":      "labels named_ports subdomain fs_group unnamed_ports service_account service_links share_processes active_deadline",
	"ContainerSpec": "concurrent expand non_root pull termination_log",
	"HealthCheck":   "initial_delay assume_healthy successes https headers host",
	"Hook":          "action sleep",
	"Placement":     "node_selectors preferred_nodes task_affinities stays",
	"UpdateConfig":  "partition on_delete",
	"JobPolicy":     "rules",
	"FileSpec":      "live",
	"Caller":        "tasks end_port",
	"FileReference": "env account_files",
	"VolumeMount":   "create_subpath",
	"VolumePolicy":  "node_selectors",
	"PodMount":      "subpath memory size_bytes",
}

// TestExportRoundTrips also checks that the examples set every spec field. A new field fails the test
// until a compose file can set it.
func TestExportRoundTrips(t *testing.T) {
	tried := map[protoreflect.FullName]bool{
		"cluster.v1.ContainerSpec.registry_auth": true, // never exported
		"cluster.v1.LogDriver.credentials":       true,
		"cluster.v1.GenericResource.names":       true, // only nodes and tasks have them
		"cluster.v1.NetworkSpec.ingress":         true, // belongs to the cluster
		"google.protobuf.Duration.nanos":         true,
	}
	for name, doc := range examples() {
		t.Run(name, func(t *testing.T) {
			objects := mustLoad(t, fromExample(doc)).Objects
			must(0, protorange.Range(objects.ProtoReflect(), func(p protopath.Values) error {
				if f := p.Index(-1).Step.FieldDescriptor(); f != nil {
					tried[f.FullName()] = true
				}
				return nil
			}))
			roundTrip(t, objects)
		})
	}
	var check func(protoreflect.MessageDescriptor)
	check = func(m protoreflect.MessageDescriptor) {
		for i := range m.Fields().Len() {
			if slices.Contains(strings.Fields(kubernetesOnly[m.Name()]), string(m.Fields().Get(i).Name())) {
				continue
			}
			if f := m.Fields().Get(i); !tried[f.FullName()] {
				t.Errorf("no example sets %s: give it a key, and export it", f.FullName())
			} else if f.Message() != nil && !f.IsMap() {
				check(f.Message())
			}
		}
	}
	check((&clusterpb.ObjectSet{}).ProtoReflect().Descriptor())
}

func TestExportOmitsConfidentialData(t *testing.T) {
	objects := mustLoad(t, fromText("testdata/keys", `
services: {app: {image: app, secrets: [a], logging: {driver: otlp, options: {otlp-headers: token=hunter2}}}}
secrets: {a: {file: password.txt}}`)).Objects
	objects.Services[0].Spec.Task.Containers[0].RegistryAuth = "hunter2"
	if text, _, err := compose.Export("s", objects); err != nil || strings.Contains(string(text), "hunter2") {
		t.Errorf("got %s, %v", text, err)
	}
}

func TestBulkProjectsRoundTrip(t *testing.T) {
	for _, path := range must(filepath.Glob("testdata/projects/*.yaml")) {
		t.Run(filepath.Base(path), func(t *testing.T) {
			text := roundTrip(t, mustLoad(t, compose.Options{Name: "s", Files: []string{path}}).Objects)
			if filepath.Base(path) == "wordpress.yaml" {
				goldentest.Compare(t, "export.golden", text)
			}
		})
	}
}
