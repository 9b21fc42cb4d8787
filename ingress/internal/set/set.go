// Package set is a set of comparable values.
package set

type Set[T comparable] map[T]struct{}

func Of[T comparable](list []T) Set[T] {
	s := make(Set[T], len(list))
	for _, v := range list {
		s.Add(v)
	}
	return s
}

func (s Set[T]) Add(v T) { s[v] = struct{}{} }

func (s Set[T]) Has(v T) bool {
	_, ok := s[v]
	return ok
}

// Minus returns the elements of s that are not in other.
func (s Set[T]) Minus(other Set[T]) []T {
	var d []T
	for v := range s {
		if _, ok := other[v]; !ok {
			d = append(d, v)
		}
	}
	return d
}

func (s Set[T]) Patch(was, is Set[T]) {
	for _, v := range was.Minus(is) {
		delete(s, v)
	}
	for _, v := range is.Minus(was) {
		s.Add(v)
	}
}
