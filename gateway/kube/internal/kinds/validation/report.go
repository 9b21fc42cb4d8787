package validation

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metavalidation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/sets"
	utilvalidation "k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// maxErrors limits the number of errors for one object, which also limits the size of the response.
const maxErrors = 100

// report collects the errors of one object.
type report struct{ errs field.ErrorList }

func (r *report) add(errs ...*field.Error) {
	r.errs = append(r.errs, errs[:min(len(errs), maxErrors-len(r.errs))]...)
}

// require reports a missing value unless the argument "present" is true. It returns that argument.
func (r *report) require(present bool, path *field.Path, detail string) bool {
	if !present {
		r.add(field.Required(path, detail))
	}
	return present
}

func (r *report) forbidIf(bad bool, path *field.Path, detail string) {
	if bad {
		r.add(field.Forbidden(path, detail))
	}
}

func (r *report) labelSelector(selector *metav1.LabelSelector, path *field.Path) {
	r.add(metavalidation.ValidateLabelSelector(selector, metavalidation.LabelSelectorValidationOptions{}, path)...)
}

// invalid records an Invalid error for each message.
func invalid[T any](r *report, path *field.Path, value T, messages ...string) {
	for _, message := range messages {
		r.add(field.Invalid(path, value, message))
	}
}

func invalidIf[T any](r *report, bad bool, path *field.Path, value T, message string) {
	if bad {
		invalid(r, path, value, message)
	}
}

// optional checks the format of a string that may be empty.
func optional(r *report, path *field.Path, value string, format func(string) []string) {
	if value != "" {
		invalid(r, path, value, format(value)...)
	}
}

// required checks the format of a string that must not be empty.
func required(r *report, path *field.Path, value string, format func(string) []string) {
	r.require(value != "", path, "")
	optional(r, path, value, format)
}

func oneOf[T ~string](r *report, path *field.Path, value T, allowed ...T) {
	if !slices.Contains(allowed, value) {
		r.add(field.NotSupported(path, value, allowed))
	}
}

// optionalOneOf is oneOf for a field that may be nil.
func optionalOneOf[T ~string](r *report, path *field.Path, value *T, allowed ...T) {
	if value != nil {
		oneOf(r, path, *value, allowed...)
	}
}

func nonNegative[T int32 | int64](r *report, path *field.Path, value *T) {
	if value != nil {
		r.add(apivalidation.ValidateNonnegativeField(int64(*value), path)...)
	}
}

// unique records an error if value is already in the set "seen", and adds value to that set.
func unique[T comparable](r *report, seen sets.Set[T], path *field.Path, value T) {
	if seen.Has(value) {
		r.add(field.Duplicate(path, value))
	}
	seen.Insert(value)
}

func immutable[T any](r *report, path *field.Path, value, old T) {
	invalidIf(r, !equality.Semantic.DeepEqual(value, old), path, value, apivalidation.FieldImmutableErrorMsg)
}

// members returns the JSON names of the pointer fields that are set in a struct.
func members[T any](union *T) (names []string) {
	value := reflect.ValueOf(union).Elem()
	for i := range value.NumField() {
		if member := value.Field(i); member.Kind() == reflect.Pointer && !member.IsNil() {
			name, _, _ := strings.Cut(value.Type().Field(i).Tag.Get("json"), ",")
			names = append(names, name)
		}
	}
	return names
}

// exactlyOne checks a struct whose pointer fields are alternatives. noun is "handler" or "volume".
func exactlyOne[T any](r *report, path *field.Path, union *T, noun string) {
	names := members(union)
	if r.require(len(names) > 0, path, fmt.Sprintf("must specify a %s type", noun)) {
		for _, name := range names[1:] {
			r.add(field.Forbidden(path.Child(name), fmt.Sprintf("may not specify more than 1 %s type", noun)))
		}
	}
}

func portNumber(r *report, path *field.Path, port int32) {
	invalid(r, path, port, utilvalidation.IsValidPortNum(int(port))...)
}

func portNumberOrName(r *report, path *field.Path, port intstr.IntOrString) {
	if port.Type == intstr.Int {
		portNumber(r, path, port.IntVal)
	} else {
		invalid(r, path, port.StrVal, utilvalidation.IsValidPortName(port.StrVal)...)
	}
}

// countOrPercent checks a value such as maxSurge, and returns its number. The result is 0 if value is nil, and -1 if
// the number in a percentage cannot be parsed.
func countOrPercent(r *report, path *field.Path, value *intstr.IntOrString) int {
	switch {
	case value == nil:
		return 0
	case value.Type == intstr.Int:
		nonNegative(r, path, &value.IntVal)
		return int(value.IntVal)
	}
	invalid(r, path, value, utilvalidation.IsValidPercent(value.StrVal)...)
	percent, err := strconv.Atoi(strings.TrimSuffix(value.StrVal, "%"))
	if err != nil {
		return -1
	}
	return percent
}

// share is countOrPercent for a value that cannot exceed 100%.
func share(r *report, path *field.Path, value *intstr.IntOrString) int {
	n := countOrPercent(r, path, value)
	invalidIf(r, n > 100 && value.Type == intstr.String, path, value, "must not be greater than 100%")
	return n
}

func dnsLabel(name string) []string { return apivalidation.NameIsDNSLabel(name, false) }

func dnsSubdomain(name string) []string { return apivalidation.NameIsDNSSubdomain(name, false) }
