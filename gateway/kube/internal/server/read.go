package server

import (
	"encoding/base64"
	"net/http"
	"slices"
	"sort"
	"strings"

	eventsv1 "k8s.io/api/events/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/internalversion"
	listvalidation "k8s.io/apimachinery/pkg/apis/meta/internalversion/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"

	"github.com/muster/muster/gateway/kube/internal/cache"
)

func (s *Server) get(r *request) error {
	entry := s.cache.Get(r.key())
	if entry == nil || entry.IsProvided && r.omitsProvided() {
		return apierrors.NewNotFound(r.resource.GroupResource(), r.name)
	}
	return r.respond(http.StatusOK, entry)
}

// respond writes an object, or its Scale if that is the subresource.
func (r *request) respond(code int, entry *cache.Entry) error {
	if r.subresource == "scale" {
		obj, err := entry.Decode(r.resource.Resource)
		if err != nil {
			return err
		}
		return writeJSON(r.w, code, scaleOf(obj))
	}
	e, err := newEncoder(r)
	if err != nil {
		return err
	}
	return e.respond(r.w, code, entry)
}

// selection is the parsed query string of a list, a watch or a deletion of a collection.
type selection struct {
	internalversion.ListOptions
	query   cache.Query
	version cache.Version
}

func (r *request) parseSelection() (*selection, error) {
	var sel selection
	if err := r.options(&sel.ListOptions); err != nil {
		return nil, err
	}
	sel.Watch = r.verb == verbWatch
	err := invalidOptions("ListOptions", listvalidation.ValidateListOptions(&sel.ListOptions, true))
	if err != nil {
		return nil, err
	}
	if sel.version, err = cache.ParseVersion(sel.ResourceVersion); err != nil || r.resource.only != nil {
		return &sel, err
	}
	if r.name != "" {
		sel.FieldSelector = fields.OneTermEqualSelector("metadata.name", r.name)
	}
	if r.resource.Group == eventsv1.GroupName && sel.FieldSelector != nil {
		sel.FieldSelector, _ = sel.FieldSelector.Transform(coreEventField) // coreEventField never fails
	}
	sel.query, err = cache.NewQuery(r.resource.Stored(), r.namespace, sel.LabelSelector, sel.FieldSelector)
	sel.query.OmitsProvided = r.omitsProvided()
	return &sel, err
}

func (s *Server) list(r *request, visible scope) error {
	sel, err := r.parseSelection()
	if err != nil {
		return err
	}
	e, err := newEncoder(r)
	if err != nil {
		return err
	}
	at, after, err := sel.start()
	if err != nil {
		return err
	}
	entries, version, err := s.cache.List(sel.query, at)
	switch {
	case apierrors.IsResourceExpired(err) && sel.Continue != "":
		return apierrors.NewResourceExpired("The provided continue parameter is too old to display a consistent list result. You can start a new list without the continue parameter.")
	case err != nil:
		return err
	case sel.version.Index() > version.Index():
		return cache.TooNew(sel.version, version)
	}
	entries = slices.DeleteFunc(entries, visible.hides)
	entries = entries[sort.Search(len(entries), func(i int) bool { return entries[i].Key > after }):]
	meta := metav1.ListMeta{ResourceVersion: version.String()}
	if remaining := int64(len(entries)) - sel.Limit; sel.Limit > 0 && remaining > 0 {
		entries = entries[:sel.Limit]
		meta.Continue = base64.RawURLEncoding.EncodeToString([]byte(version.String() + " " + entries[len(entries)-1].Key))
		if !sel.query.Filtered() {
			meta.RemainingItemCount = &remaining
		}
	}
	e.respondList(r.w, entries, meta)
	return nil
}

// start returns the exact version to list (0 for the latest) and a key. The page starts after that key.
func (sel *selection) start() (at cache.Version, after string, err error) {
	if sel.Continue == "" {
		if sel.ResourceVersionMatch == metav1.ResourceVersionMatchExact {
			at = sel.version
		}
		return at, "", nil
	}
	if sel.version != 0 {
		return 0, "", apierrors.NewBadRequest("specifying resource version is not allowed when using continue")
	}
	token, errEncoding := base64.RawURLEncoding.DecodeString(sel.Continue)
	version, after, _ := strings.Cut(string(token), " ")
	if at, err = cache.ParseVersion(version); err != nil || errEncoding != nil || at == 0 || after == "" {
		return 0, "", apierrors.NewBadRequest("invalid continue token")
	}
	return at, after, nil
}
