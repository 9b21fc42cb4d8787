package server

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metavalidation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"

	"github.com/muster/muster/gateway/kube/internal/cache"
	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/view"
)

const (
	asTable    = "Table"
	asMetadata = "PartialObjectMetadata"
	// flushBytes is the size of the pieces in which a list is written.
	flushBytes = 64 << 10
)

// encoder assembles responses from the JSON of cache entries, in the representation that the client accepts.
type encoder struct {
	resource apiResource
	// as is asTable, asMetadata, or empty for whole objects.
	as string
	// include is the part of an object that a table row contains.
	include metav1.IncludeObjectPolicy
	// convert is set if the requested version differs from the version of the entries.
	convert bool
	// sentColumns is set after the first table. Later events of a watch omit the columns.
	sentColumns bool
	// objectStart and metadataStart open an object of the resource's kind and of kind PartialObjectMetadata.
	objectStart, metadataStart string
	metaVersion                string

	buf []byte
}

func newEncoder(r *request) (*encoder, error) {
	for _, params := range acceptedJSON(r.Request) {
		as := strings.TrimSuffix(params["as"], "List")
		if as != "" && (as != asTable && as != asMetadata || params["g"] != metav1.GroupName || params["v"] != "v1" && params["v"] != "v1beta1") {
			continue
		}
		e := &encoder{resource: r.resource, as: as, metaVersion: metav1.GroupName + "/" + params["v"]}
		e.convert = r.resource.only == nil && r.resource.GroupVersion() != r.resource.Stored().GroupVersion()
		e.objectStart, e.metadataStart = typeStart(r.resource.GroupVersion().String(), r.resource.Kind), typeStart(e.metaVersion, asMetadata)
		e.include = metav1.IncludeObjectPolicy(r.URL.Query().Get("includeObject"))
		if errs := metavalidation.ValidateTableOptions(&metav1.TableOptions{IncludeObject: e.include}); as == asTable && len(errs) > 0 {
			return nil, apierrors.NewBadRequest("Unable to convert to Table as requested: " + errs.ToAggregate().Error())
		}
		return e, nil
	}
	return nil, newStatus(http.StatusNotAcceptable, metav1.StatusReasonNotAcceptable, "only the following media types are accepted: application/json")
}

func typeStart(apiVersion, kind string) string {
	return fmt.Sprintf(`{"kind":%q,"apiVersion":%q,`, kind, apiVersion)
}

func (e *encoder) add(s string) { e.buf = append(e.buf, s...) }

func addJSON[T any](e *encoder, prefix string, v T) error {
	data, err := json.Marshal(v)
	e.buf = append(append(e.buf, prefix...), data...)
	return err
}

// respond writes a response that contains one object.
func (e *encoder) respond(w http.ResponseWriter, code int, entry *cache.Entry) error {
	if err := e.addOne(entry); err != nil {
		return err
	}
	writeBytes(w, code, e.buf)
	return nil
}

// addOne appends a single object, or a table with one row.
func (e *encoder) addOne(entry *cache.Entry) error {
	if e.as == asTable {
		return e.addList(nil, []*cache.Entry{entry}, metav1.ListMeta{ResourceVersion: entry.Version.String()})
	}
	return e.addObject(entry, e.as == asMetadata, e.objectStart)
}

// addObject appends the object, or only its metadata. The parameter "start" is the JSON that opens a complete object.
func (e *encoder) addObject(entry *cache.Entry, metadataOnly bool, start string) error {
	switch {
	case metadataOnly:
		e.buf = entry.AppendMetadata(append(e.buf, e.metadataStart...))
	case e.convert:
		obj, err := entry.Decode(e.resource.Resource)
		if err != nil {
			return err
		}
		return addJSON[kinds.Object](e, "", obj)
	default:
		e.buf = entry.AppendObject(append(e.buf, start...))
	}
	return nil
}

// addList appends a list or a table. Unless w is nil, it flushes the buffer to w as it grows.
func (e *encoder) addList(w io.Writer, entries []*cache.Entry, meta metav1.ListMeta) error {
	if err := e.openList(meta); err != nil {
		return err
	}
	for i, entry := range entries {
		if i > 0 {
			e.add(",")
		}
		if err := e.addItem(entry); err != nil {
			return err
		}
		if w != nil && len(e.buf) >= flushBytes {
			if err := e.flush(w); err != nil {
				return err
			}
		}
	}
	e.add("]}")
	return nil
}

func (e *encoder) openList(meta metav1.ListMeta) error {
	start := typeStart(e.metaVersion, asTable)
	switch e.as {
	case asMetadata:
		start = typeStart(e.metaVersion, asMetadata+"List")
	case "":
		start = typeStart(e.resource.GroupVersion().String(), e.resource.Kind+"List")
	}
	if err := addJSON(e, start+`"metadata":`, meta); err != nil {
		return err
	}
	if e.as != asTable {
		e.add(`,"items":[`)
		return nil
	}
	var columns []metav1.TableColumnDefinition
	if !e.sentColumns {
		columns, e.sentColumns = view.Columns(e.resource.Plural), true
	}
	err := addJSON(e, `,"columnDefinitions":`, columns)
	e.add(`,"rows":[`)
	return err
}

func (e *encoder) addItem(entry *cache.Entry) error {
	if e.as != asTable {
		return e.addObject(entry, e.as == asMetadata, "{")
	}
	err := addJSON(e, `{"cells":`, entry.Row.Cells)
	if len(entry.Row.Conditions) > 0 {
		err = cmp.Or(err, addJSON(e, `,"conditions":`, entry.Row.Conditions))
	}
	if e.include != metav1.IncludeNone {
		e.add(`,"object":`)
		err = cmp.Or(err, e.addObject(entry, e.include != metav1.IncludeObject, e.objectStart))
	}
	e.add("}")
	return err
}

// addBookmark appends an object that has only a version and annotations.
func (e *encoder) addBookmark(version cache.Version, annotations map[string]string) error {
	start := e.objectStart
	switch e.as {
	case asTable:
		return e.addList(nil, nil, metav1.ListMeta{ResourceVersion: version.String()})
	case asMetadata:
		start = e.metadataStart
	}
	err := addJSON(e, start+`"metadata":`, &metav1.ObjectMeta{ResourceVersion: version.String(), Annotations: annotations})
	e.add("}")
	return err
}

func (e *encoder) flush(w io.Writer) error {
	_, err := w.Write(e.buf)
	e.buf = e.buf[:0]
	return err
}

// respondList streams a list. Once the response has started, an error cannot be reported, so any error aborts the
// response.
func (e *encoder) respondList(w http.ResponseWriter, entries []*cache.Entry, meta metav1.ListMeta) {
	w.Header().Set("Content-Type", "application/json")
	err := e.addList(w, entries, meta)
	if e.add("\n"); err != nil || e.flush(w) != nil {
		panic(http.ErrAbortHandler)
	}
}
