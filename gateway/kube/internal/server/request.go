package server

import (
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	optionscheme "k8s.io/apimachinery/pkg/apis/meta/internalversion/scheme"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/view"
	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/text"
)

const (
	verbGet              = "get"
	verbList             = "list"
	verbWatch            = "watch"
	verbCreate           = "create"
	verbUpdate           = "update"
	verbPatch            = "patch"
	verbDelete           = "delete"
	verbDeleteCollection = "deletecollection"

	// maxWarnings and maxWarning limit the number and the length of a response's Warning headers.
	maxWarnings = 50
	maxWarning  = 1024
)

// request is a request for a resource.
type request struct {
	*http.Request
	w http.ResponseWriter

	resource                     apiResource
	namespace, name, subresource string
	verb                         string
	// kubeletPath is set if the request is for a node's metrics.
	kubeletPath string
}

// splitPath separates the group and version of a path from the elements that follow them.
func splitPath(path string) (version schema.GroupVersion, rest []string, ok bool) {
	switch parts := strings.Split(strings.TrimPrefix(path, "/"), "/"); {
	case parts[0] == "api" && len(parts) >= 2:
		return schema.GroupVersion{Version: parts[1]}, parts[2:], true
	case parts[0] == "apis" && len(parts) >= 3 && parts[1] != "":
		return schema.GroupVersion{Group: parts[1], Version: parts[2]}, parts[3:], true
	}
	return version, nil, false
}

// parseRequest parses [watch/][namespaces/NAMESPACE/]RESOURCE[/NAME[/SUBRESOURCE]].
func parseRequest(w http.ResponseWriter, raw *http.Request, version schema.GroupVersion, parts []string) (*request, error) {
	r := &request{Request: raw, w: w}
	watch := parts[0] == verbWatch && len(parts) > 1
	if watch {
		parts = parts[1:]
	}
	if parts[0] == kinds.Namespaces && len(parts) > 2 && parts[2] != "status" && parts[2] != "finalize" {
		r.namespace, parts = parts[1], parts[2:]
	}
	var ok bool
	if r.resource, ok = findResource(version, parts[0]); !ok {
		return nil, newStatus(http.StatusNotFound, metav1.StatusReasonNotFound, kinds.Unserved(version, parts[0]))
	}
	if len(parts) > 1 {
		r.name = parts[1]
	}
	if len(parts) > 2 {
		r.subresource = parts[2]
	}
	if r.subresource == "proxy" && (r.resource.Plural == kinds.Pods || r.resource.Plural == kinds.Services) { // a path may follow
		return nil, newStatus(http.StatusNotFound, metav1.StatusReasonNotFound,
			fmt.Sprintf(`muster does not serve the subresource "proxy" of %s: use "kubectl port-forward"`, r.resource.Plural))
	}
	misplaced := r.resource.Namespaced && r.namespace == "" && r.name != "" || !r.resource.Namespaced && r.namespace != ""
	if misplaced || len(parts) > 3 || slices.Contains(parts, "") {
		return nil, pathNotFound()
	}
	if r.resource.Plural == kinds.ServiceAccounts && r.subresource == "token" {
		return nil, newStatus(http.StatusNotFound, metav1.StatusReasonNotFound, "only pods get service account tokens: for a client outside the cluster, "+
			`run "muster user create --role ROLE NAME" and "muster kube config --user NAME"`)
	}
	if r.subresource != "" && !r.resource.Has(r.subresource) {
		return nil, newStatus(http.StatusNotFound, metav1.StatusReasonNotFound,
			fmt.Sprintf("muster does not serve the subresource %s of %s", text.Quote(r.subresource), r.resource.Plural))
	}
	r.verb = r.verbOf(watch)
	return r, r.checkVerb()
}

// verbOf returns "" if the method does not suit the path.
func (r *request) verbOf(watch bool) string {
	collection := r.name == ""
	if values, ok := r.URL.Query()[verbWatch]; ok && collection {
		watch = watch || values[0] != "0" && !strings.EqualFold(values[0], "false")
	}
	switch {
	case r.Method == http.MethodGet && watch:
		return verbWatch
	case r.Method == http.MethodGet && collection:
		return verbList
	case r.Method == http.MethodGet:
		return verbGet
	case r.resource.Namespaced && r.namespace == "":
	case r.Method == http.MethodPost && (collection || r.subresource != ""):
		return verbCreate
	case r.Method == http.MethodDelete && collection:
		return verbDeleteCollection
	case !collection:
		return map[string]string{http.MethodPut: verbUpdate, http.MethodPatch: verbPatch, http.MethodDelete: verbDelete}[r.Method]
	}
	return ""
}

func (r *request) checkVerb() error {
	reason := "the server does not allow this method on the requested resource"
	switch {
	case r.resource.rejected && slices.Contains([]string{verbCreate, verbUpdate, verbPatch}, r.verb):
		return apierrors.NewBadRequest(kinds.Unserved(r.resource.GroupVersion(), r.resource.Kind))
	case r.resource.rejected && r.verb == verbDelete:
		return apierrors.NewNotFound(r.resource.GroupResource(), r.name)
	case slices.Contains(r.resource.verbs(r.subresource), r.verb):
		return nil
	case r.resource.ReadOnly && r.verb == verbDelete && r.subresource == "":
		return nil // a missing object is not found; see [deletion.check]
	case r.verb == "":
	case r.subresource == "status":
		reason = "the status is read-only: muster computes it"
	case r.resource.ReadOnly:
		return readOnlyError(r.resource)
	}
	return newStatus(http.StatusMethodNotAllowed, metav1.StatusReasonMethodNotAllowed, reason)
}

func readOnlyError(r apiResource) error {
	reason := r.GroupResource().String() + " are read-only: muster computes them"
	if r.Plural == kinds.Nodes {
		reason = `nodes are added with "muster swarm join" and removed with "muster node rm"`
	}
	return newStatus(http.StatusMethodNotAllowed, metav1.StatusReasonMethodNotAllowed, reason)
}

func (r *request) isStream() bool {
	return slices.Contains([]string{"log", "exec", "attach", "portforward"}, r.subresource)
}

func (r *request) key() view.Key {
	return view.Key{Resource: r.resource.Plural, Namespace: r.namespace, Name: r.name}
}

func (r *request) stack() string { return stackOf(r.resource.Plural, r.namespace, r.name) }

func (r *request) user() string { return r.Header.Get(kubename.UserHeader) }

// options decodes the query string.
func (r *request) options(into runtime.Object) error {
	if err := optionscheme.ParameterCodec.DecodeParameters(r.URL.Query(), metav1.SchemeGroupVersion, into); err != nil {
		return apierrors.NewBadRequest(err.Error())
	}
	return nil
}

func invalidOptions(kind string, errs field.ErrorList) error {
	if len(errs) == 0 {
		return nil
	}
	return apierrors.NewInvalid(schema.GroupKind{Group: metav1.GroupName, Kind: kind}, "", errs)
}

// body reads the body, which must have one of the media types. Without a Content-Type, the first type is assumed.
func (r *request) body(accepted ...string) (data []byte, mediaType string, err error) {
	mediaType = accepted[0]
	if header := r.Header.Get("Content-Type"); header != "" {
		mediaType, _, _ = mime.ParseMediaType(header)
	}
	if !slices.Contains(accepted, mediaType) && r.ContentLength != 0 {
		return nil, "", newStatus(http.StatusUnsupportedMediaType, metav1.StatusReasonUnsupportedMediaType,
			"the body of the request was in an unknown format - accepted media types include: "+strings.Join(accepted, ", "))
	}
	data, err = io.ReadAll(http.MaxBytesReader(r.w, r.Body, maxBody))
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return nil, "", apierrors.NewRequestEntityTooLargeError(fmt.Sprintf("limit is %d", maxBody))
	}
	if err != nil {
		return nil, "", apierrors.NewBadRequest("read the request: " + err.Error())
	}
	return data, mediaType, nil
}

// objectBody reads a body that contains an object.
func (r *request) objectBody() ([]byte, error) {
	data, _, err := r.body(runtime.ContentTypeJSON, runtime.ContentTypeYAML, runtime.ContentTypeProtobuf)
	return data, err
}

// decode reads the body of a request whose object is not stored, such as an Eviction.
func (r *request) decode(into runtime.Object, kind schema.GroupVersionKind) error {
	data, err := r.objectBody()
	if err != nil {
		return err
	}
	warnings, err := kinds.DecodeInto(data, into, kind, r.URL.Query().Get("fieldValidation"))
	r.warn(warnings...)
	return err
}

// warn adds Warning headers, each at most once.
func (r *request) warn(warnings ...string) {
	for _, warning := range warnings {
		sent := r.w.Header().Values("Warning")
		if len(sent) == maxWarnings {
			warning = "more warnings were omitted"
		}
		line := text.Printable(strings.ToValidUTF8(warning[:min(len(warning), maxWarning)], ""))
		header, err := utilnet.NewWarningHeader(299, "-", line)
		if err == nil && len(sent) <= maxWarnings && !slices.Contains(sent, header) {
			r.w.Header().Add("Warning", header)
		}
	}
}
