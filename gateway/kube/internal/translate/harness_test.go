package translate_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/check"
	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
	"github.com/muster/muster/gateway/kube/internal/translate"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/configtree"
	kubepb "github.com/muster/muster/proto/kube/v1"
)

// cluster writes objects to the namespace "shop" as the API server does.
type cluster struct {
	*check.Cluster
	t *testing.T
	// last is the result of the last accepted write.
	last           translate.Result
	hasDNSProvider bool
}

func (c *cluster) OrdersWildcards() bool { return c.hasDNSProvider }

func newCluster(t *testing.T) *cluster {
	t.Helper()
	return &cluster{Cluster: check.New(), t: t}
}

func (c *cluster) stored(resource, name string) kinds.Object {
	for _, obj := range c.Objects("shop") {
		if kinds.Of(obj).Plural == resource && obj.GetName() == name {
			return obj
		}
	}
	return nil
}

func (c *cluster) names(resource string) (list []string) {
	for _, obj := range c.Objects("shop") {
		if kinds.Of(obj).Plural == resource {
			list = append(list, obj.GetName())
		}
	}
	slices.Sort(list)
	return list
}

func (c *cluster) try(manifest string) field.ErrorList {
	c.t.Helper()
	obj, _, err := kinds.DecodeManifest([]byte(manifest), metav1.FieldValidationStrict)
	if err != nil {
		c.t.Fatal(err)
	}
	if kinds.Of(obj).Namespaced {
		obj.SetNamespace("shop")
	}
	old := c.stored(kinds.Of(obj).Plural, obj.GetName())
	if was, ok := old.(*batchv1.Job); ok { // "kubectl apply" keeps the generated fields
		job := obj.(*batchv1.Job)
		job.Spec.Selector, job.Spec.Template.Labels = was.Spec.Selector, was.Spec.Template.Labels
	}
	kinds.Default(obj)
	kinds.Prepare(obj, old)
	if errs := kinds.Validate(obj, nil); len(errs) > 0 {
		c.t.Fatalf("the test's manifest is invalid: %v", errs)
	}
	return c.write(translate.Write{Object: obj})
}

func (c *cluster) write(w translate.Write) field.ErrorList {
	c.t.Helper()
	w.Now = time.Unix(1e9, 0)
	submitted := kinds.Copy(w.Object)
	result, errs := translate.Plan(c, w)
	if len(errs) > 0 {
		return errs
	}
	if again, _ := translate.Plan(c, w); !proto.Equal(again.Request, result.Request) {
		c.t.Fatal("two plans of the same write differ")
	}
	if !equality.Semantic.DeepEqual(submitted, w.Object) {
		c.t.Fatal("the plan modified the object")
	}
	if err := c.Commit(result.Request); err != nil {
		c.t.Fatal(err)
	}
	c.last = result
	return nil
}

func (c *cluster) put(manifest string) *kubepb.WriteDocumentsRequest {
	c.t.Helper()
	if errs := c.try(manifest); len(errs) > 0 {
		c.t.Fatal(errs)
	}
	return c.last.Request
}

func (c *cluster) delete(resource, name string) *kubepb.WriteDocumentsRequest {
	c.t.Helper()
	if errs := c.write(translate.Write{Object: c.stored(resource, name), Delete: true}); len(errs) > 0 {
		c.t.Fatal(errs)
	}
	return c.last.Request
}

// service returns the only service of a request.
func service(t *testing.T, r *kubepb.WriteDocumentsRequest) *clusterpb.ServiceSpec {
	t.Helper()
	if n := len(r.GetObjects().GetServices()); n != 1 {
		t.Fatalf("the request has %d services, want 1", n)
	}
	return r.GetObjects().GetServices()[0].GetSpec()
}

// removed returns the objects that a request removes, as KIND NAME without the hashes of files.
func removed(r *kubepb.WriteDocumentsRequest) string {
	var list []string
	for _, ref := range r.GetRemove() {
		name := ref.GetName()
		if i := strings.LastIndex(name, "."); i >= 0 {
			name = name[:i]
		}
		list = append(list, strings.ToLower(strings.TrimPrefix(ref.GetKind().String(), "KIND_"))+" "+name)
	}
	slices.Sort(list)
	return strings.Join(list, ", ")
}

// content returns the file that a reference names: its variables, or the files of its tree as PATH:MODE=CONTENT.
func content(t *testing.T, r *kubepb.WriteDocumentsRequest, ref *clusterpb.FileReference) string {
	t.Helper()
	for _, f := range r.GetObjects().GetFiles() {
		if f.GetSpec().GetName() != ref.GetName() {
			continue
		}
		if ref.GetEnv() {
			return strings.TrimSpace(strings.ReplaceAll(string(f.GetContent()), "\x00", " "))
		}
		entries, err := configtree.Parse(f.GetContent())
		if err != nil {
			t.Fatal(err)
		}
		var list []string
		for _, e := range entries {
			if e.Type.IsRegular() {
				list = append(list, fmt.Sprintf("%s:%o=%s", e.Path, uint32(*e.Mode), e.Content))
			}
		}
		return strings.Join(list, " ")
	}
	return "(not written)"
}

// workload returns a manifest with the label app=web. spec and pod are additional fields in YAML's flow style.
func workload(kind, spec, pod string) string {
	return fmt.Sprintf(`
apiVersion: apps/v1
kind: %s
metadata: {name: web}
spec: {selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: web}}, spec: {%s}}, %s}`, kind, pod, spec)
}

func object(apiVersion, kind, name, body string) string {
	return fmt.Sprintf("apiVersion: %s\nkind: %s\nmetadata: {name: %s}\n%s", apiVersion, kind, name, body)
}

// nginx returns the containers of a pod spec. fields are additional fields of the container.
func nginx(fields string) string {
	return "containers: [{name: app, image: 'nginx:1', " + fields + "}]"
}

// apply writes the smallest object of a resource, with additional fields in its spec.
func (c *cluster) apply(resource, fields string) *kubepb.WriteDocumentsRequest {
	c.t.Helper()
	return c.put(kubetest.Manifest(c.t, resource, kubetest.Nest("spec", fields)))
}

func podFields(fields string) string { return kubetest.Nest("template.spec", fields) }
