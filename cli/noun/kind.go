package noun

import (
	"context"
	"io"
	"strings"
	"time"
)

// Kind is an object kind for "muster inspect".
type Kind struct {
	// Name is the value of --type.
	Name string
	// Find reads an object by the name or ID that the user gave.
	Find func(ctx context.Context, name string) (Object, error)
}

// Object is an object of any kind.
type Object struct {
	// ByPrefix is set if the object was found by an ID prefix, not by name.
	ByPrefix bool
	Shape    any
	Pretty   func(w io.Writer, now time.Time)
}

// Kind returns the kind for "muster inspect". identify returns an object's ID and name.
func (i Inspect[C, T]) Kind(kind string, identify func(T) (id, name string)) Kind {
	return Kind{Name: kind, Find: func(ctx context.Context, ref string) (Object, error) {
		client, err := i.Connect()
		if err != nil {
			return Object{}, err
		}
		t, err := i.Get(ctx, client, ref)
		if err != nil {
			return Object{}, err
		}
		id, name := identify(t)
		return Object{
			ByPrefix: ref != name && ref != id && strings.HasPrefix(id, ref),
			Shape:    i.Shape(t),
			Pretty:   func(w io.Writer, now time.Time) { i.Pretty(w, t, now) },
		}, nil
	}}
}
