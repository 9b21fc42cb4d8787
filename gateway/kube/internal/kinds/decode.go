package kinds

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"sigs.k8s.io/json"
	"sigs.k8s.io/yaml"
)

// protobufMagic starts a body of type application/vnd.kubernetes.protobuf.
const protobufMagic = "k8s\x00"

// Decode parses a request body in JSON, YAML or protobuf as an object of r. It does not set defaults.
//
// fieldValidation is the query parameter of that name. It selects whether unknown and duplicate fields are an error
// ("Strict"), are returned as warnings ("Warn" or empty), or are dropped ("Ignore"). The error is a BadRequest status.
func (r Resource) Decode(data []byte, fieldValidation string) (obj Object, warnings []string, err error) {
	obj = r.New()
	warnings, err = DecodeInto(data, obj, r.GroupVersionKind, fieldValidation)
	if err != nil {
		return nil, nil, err
	}
	return obj, warnings, nil
}

// DecodeInto is Decode for any empty struct of k8s.io/api, such as a Scale or an Eviction. If the body omits its
// apiVersion or kind, the value is taken from the "kind" argument.
func DecodeInto(data []byte, into runtime.Object, kind schema.GroupVersionKind, fieldValidation string) ([]string, error) {
	strict, err := Unmarshal(data, into)
	found := into.GetObjectKind().GroupVersionKind()
	found.Kind = cmp.Or(found.Kind, kind.Kind)
	if found.GroupVersion().Empty() {
		found.Group, found.Version = kind.Group, kind.Version
	}
	switch {
	case found.GroupVersion() != kind.GroupVersion():
		return nil, apierrors.NewBadRequest(fmt.Sprintf(
			"the API version in the data (%s) does not match the expected API version (%s)", found.GroupVersion(), kind.GroupVersion()))
	case found.Kind != kind.Kind:
		err = errors.New("the kind does not match the resource in the URL")
	case err == nil && len(strict) > 0 && fieldValidation == metav1.FieldValidationStrict:
		err = runtime.NewStrictDecodingError(strict)
	}
	if err != nil {
		return nil, apierrors.NewBadRequest(fmt.Sprintf("%s in version %q cannot be handled as a %s: %v", found.Kind, found.Version, kind.Kind, err))
	}
	into.GetObjectKind().SetGroupVersionKind(kind)
	if fieldValidation == metav1.FieldValidationIgnore {
		return nil, nil
	}
	var warnings []string
	for _, e := range strict {
		warnings = append(warnings, strings.Join(strings.Fields(e.Error()), " "))
	}
	return warnings, nil
}

// Unmarshal parses JSON, YAML or protobuf into an empty object, without checking its kind. It returns one strict error
// for each unknown or duplicate field.
func Unmarshal(data []byte, into runtime.Object) (strict []error, err error) {
	if envelope, ok := bytes.CutPrefix(data, []byte(protobufMagic)); ok {
		return nil, unmarshalProtobuf(envelope, into)
	}
	if !utilyaml.IsJSONBuffer(data) {
		source := data
		if data, err = yaml.YAMLToJSONStrict(source); err != nil {
			strict = append(strict, err)
			if data, err = yaml.YAMLToJSON(source); err != nil {
				return nil, err
			}
		}
	}
	if err := CheckExponents(data, into); err != nil {
		return nil, err
	}
	unknown, err := json.UnmarshalStrict(data, into)
	return append(strict, unknown...), err
}

func unmarshalProtobuf(data []byte, into runtime.Object) error {
	var envelope runtime.Unknown
	if err := envelope.Unmarshal(data); err != nil {
		return err
	}
	message, ok := into.(interface{ Unmarshal([]byte) error })
	if !ok {
		return fmt.Errorf("%s has no protobuf encoding", reflect.TypeOf(into).Elem().Name())
	}
	into.GetObjectKind().SetGroupVersionKind(envelope.GroupVersionKind())
	if hugeExponent.Match(envelope.Raw) {
		if err := checkProtobufExponents(envelope.Raw, reflect.TypeOf(into)); err != nil {
			return err
		}
	}
	return message.Unmarshal(envelope.Raw)
}

// DecodeManifest parses one JSON or YAML document of any served kind. For any other kind, the error's message comes
// from Unserved.
func DecodeManifest(data []byte, fieldValidation string) (obj Object, warnings []string, err error) {
	var header metav1.TypeMeta
	if err := utilyaml.Unmarshal(data, &header); err != nil {
		return nil, nil, apierrors.NewBadRequest(err.Error())
	}
	if header.APIVersion == "" || header.Kind == "" {
		return nil, nil, apierrors.NewBadRequest("the object must have an apiVersion and a kind")
	}
	r, ok := ByKind(header.GroupVersionKind())
	if !ok {
		return nil, nil, apierrors.NewBadRequest(Unserved(header.GroupVersionKind().GroupVersion(), header.Kind))
	}
	return r.Decode(data, fieldValidation)
}
