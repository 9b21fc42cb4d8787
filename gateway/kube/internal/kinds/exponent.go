package kinds

import (
	"errors"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/json"
)

var (
	hugeExponent = regexp.MustCompile(`[eE][+-]?[0-9]{3,}`)
	errExponent  = errors.New("a quantity is malformed, or its exponent has more than two digits")
)

// CheckExponents rejects a quantity such as "1e999999999" in the JSON of an object of obj's type. Parsing or comparing
// that quantity would compute all of its digits. The same text is accepted in fields that are not quantities, where it
// may be a commit ID, for example.
func CheckExponents(data []byte, obj runtime.Object) error {
	if !hugeExponent.Match(data) {
		return nil
	}
	// Find out whether the text is in a quantity by decoding a copy with an even larger exponent. The replacement is
	// still valid in a JSON string and in a JSON number, but a quantity fails to parse because the exponent overflows.
	scratch := reflect.New(reflect.TypeOf(obj).Elem()).Interface()
	err := json.UnmarshalCaseSensitivePreserveInts(hugeExponent.ReplaceAllLiteral(data, []byte("e9999999999999999999")), scratch)
	if errors.Is(err, resource.ErrSuffix) {
		return errExponent
	}
	return nil
}

// checkProtobufExponents is CheckExponents for the protobuf encoding of a value of the given type.
func checkProtobufExponents(data []byte, typ reflect.Type) error {
	switch kind := typ.Kind(); {
	case kind == reflect.Pointer || kind == reflect.Slice:
		return checkProtobufExponents(data, typ.Elem())
	case typ == reflect.TypeFor[resource.Quantity]() && hugeExponent.Match(data):
		return errExponent
	case kind != reflect.Struct && kind != reflect.Map:
		return nil
	}
	for len(data) > 0 {
		number, wireType, size := protowire.ConsumeField(data)
		if size < 0 {
			return protowire.ParseError(size)
		}
		_, _, tagSize := protowire.ConsumeTag(data)
		if value, _ := protowire.ConsumeBytes(data[tagSize:size]); wireType == protowire.BytesType && hugeExponent.Match(value) {
			if err := checkProtobufExponents(value, protobufField(typ, number)); err != nil {
				return err
			}
		}
		data = data[size:]
	}
	return nil
}

// protobufField returns the type of a field of a struct or of a map's entry. An unknown field counts as a string.
func protobufField(typ reflect.Type, number protowire.Number) reflect.Type {
	const mapValue = 2
	if typ.Kind() == reflect.Map && number == mapValue {
		return typ.Elem()
	}
	if typ.Kind() == reflect.Struct {
		for f := range typ.Fields() {
			if strings.Contains(f.Tag.Get("protobuf"), ","+strconv.Itoa(int(number))+",") {
				return f.Type
			}
		}
	}
	return reflect.TypeFor[string]()
}
