package cache

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/view"
)

// Entry is an object as users read it, encoded once for all responses. It is immutable.
type Entry struct {
	// Key is NAMESPACE/NAME. Lists are ordered by it.
	Key     string
	Version Version
	// Row is the object's row in a table, without the object.
	Row metav1.TableRow
	// IsProvided is true if the object exists without a document.
	IsProvided bool

	labels labels.Set
	// fields are the values of the resource's selectable fields.
	fields []string
	// body is the object's JSON, starting after the opening brace of "metadata" and without the resourceVersion. The
	// metadata ends after the first metadataLength bytes of body.
	body           []byte
	metadataLength int
}

const metadataStart = `"metadata":{`

// NewEntry encodes obj and clears its resourceVersion. An entry with version 0 is written without a resourceVersion.
func NewEntry(obj kinds.Object, version Version) (*Entry, error) {
	obj.SetResourceVersion("")
	data, err := json.Marshal(obj)
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", obj.GetName(), err)
	}
	_, body, _ := bytes.Cut(data, []byte(metadataStart))
	metadata := json.NewDecoder(bytes.NewReader(data[len(data)-len(body)-1:]))
	if err := metadata.Decode(&struct{}{}); err != nil {
		return nil, fmt.Errorf("encode %s: %w", obj.GetName(), err)
	}
	row := view.Row(kinds.Convert(obj, kinds.Of(obj).Stored()))
	return &Entry{
		Key: obj.GetNamespace() + "/" + obj.GetName(), Version: version,
		Row: row, labels: obj.GetLabels(), fields: fieldValues(obj),
		body: body, metadataLength: int(metadata.InputOffset()) - 1,
	}, nil
}

// Name returns the object's namespace and name.
func (e *Entry) Name() (namespace, name string) {
	namespace, name, _ = strings.Cut(e.Key, "/")
	return namespace, name
}

// AppendObject appends the object as JSON, without the opening brace, apiVersion and kind.
func (e *Entry) AppendObject(dst []byte) []byte { return append(e.appendStart(dst), e.body...) }

// AppendMetadata is AppendObject for an object that has only metadata.
func (e *Entry) AppendMetadata(dst []byte) []byte {
	return append(append(e.appendStart(dst), e.body[:e.metadataLength]...), '}')
}

func (e *Entry) appendStart(dst []byte) []byte {
	dst = append(dst, metadataStart...)
	if e.Version == 0 {
		return dst
	}
	dst = strconv.AppendUint(append(dst, `"resourceVersion":"`...), uint64(e.Version), 10)
	return append(dst, `",`...)
}

// Decode returns a new copy of the object as a version of its resource.
func (e *Entry) Decode(r kinds.Resource) (kinds.Object, error) {
	obj := r.Stored().New()
	if err := json.Unmarshal(e.AppendObject([]byte{'{'}), obj); err != nil {
		return nil, fmt.Errorf("decode %s %s: %w", r.Kind, e.Key, err)
	}
	return kinds.Convert(obj, r), nil
}

// at returns a copy of the entry with another version.
func (e *Entry) at(version Version) *Entry {
	copied := *e
	copied.Version = version
	return &copied
}
