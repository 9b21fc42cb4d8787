package state

import (
	"reflect"
	"testing"
)

func TestShallowTaskCopiesEveryField(t *testing.T) {
	checkCopiesEveryField(t, shallowTask)
	checkCopiesEveryField(t, shallowStatus)
}

func checkCopiesEveryField[M any](t *testing.T, copyOf func(*M) *M) {
	t.Helper()
	for field := range reflect.TypeFor[M]().Fields() {
		if !field.IsExported() {
			continue
		}
		m := new(M)
		switch v := reflect.ValueOf(m).Elem().FieldByIndex(field.Index); v.Kind() {
		case reflect.Pointer:
			v.Set(reflect.New(field.Type.Elem()))
		case reflect.Slice:
			v.Set(reflect.MakeSlice(field.Type, 1, 1))
		case reflect.Map:
			v.Set(reflect.MakeMap(field.Type))
		case reflect.Bool:
			v.SetBool(true)
		default:
			v.Set(reflect.ValueOf(1).Convert(field.Type))
		}
		if reflect.ValueOf(copyOf(m)).Elem().FieldByIndex(field.Index).IsZero() {
			t.Errorf("the copy of a %T omits %s", m, field.Name)
		}
	}
}
