// Package set is a set of comparable values.
package set

// Set is a set of values.
type Set[T comparable] map[T]struct{}

// Of returns the set of the values in list.
func Of[T comparable](list []T) Set[T] {
	s := make(Set[T], len(list))
	for _, v := range list {
		s.Add(v)
	}
	return s
}

// Add adds v to s.
func (s Set[T]) Add(v T) { s[v] = struct{}{} }

// Has reports whether v is in s.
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

// Patch applies the difference between before and after to s.
func (s Set[T]) Patch(before, after Set[T]) {
	for _, v := range before.Minus(after) {
		delete(s, v)
	}
	for _, v := range after.Minus(before) {
		s.Add(v)
	}
}
