package ui

import (
	"slices"
	"strconv"
	"strings"
)

// pageSize is how many rows a list shows at a time.
const pageSize = 50

// List is one page of a list. First and Last are 1-based row numbers. Previous and Next are URLs,
// empty on the first and last page.
type List[T any] struct {
	Rows               []T
	First, Last, Total int
	Previous, Next     string
}

// Paginate returns the page selected by the "page" parameter, or the nearest existing page, because
// a live list may shrink while it is viewed.
func Paginate[T any](r *Request, all []T) List[T] {
	number, _ := strconv.Atoi(r.Param("page")) // 0 if missing or invalid
	pages := (len(all) + pageSize - 1) / pageSize
	number = max(min(number, pages), 1)
	l := List[T]{First: (number-1)*pageSize + 1, Last: min(number*pageSize, len(all)), Total: len(all)}
	l.Rows = all[l.First-1 : l.Last]
	if number > 1 {
		l.Previous = r.With("page", number-1)
	}
	if number < pages {
		l.Next = r.With("page", number+1)
	}
	return l
}

// Search paginates the rows that contain every word of the "q" parameter, ignoring case.
func Search[T interface{ Texts() []string }](r *Request, all []T) List[T] {
	for word := range strings.FieldsSeq(strings.ToLower(r.Param("q"))) {
		all = slices.DeleteFunc(all, func(row T) bool {
			return !strings.Contains(strings.ToLower(strings.Join(row.Texts(), " ")), word)
		})
	}
	return Paginate(r, all)
}

// First returns at most n rows.
func First[T any](n int, all []T) []T { return all[:min(n, len(all))] }

// CompareNames orders names alphabetically, except that a shorter number precedes a longer one: node2, then node10.
func CompareNames(a, b string) int {
	digits := func(s string) int { return len(s) - len(strings.TrimLeft(s, "0123456789")) }
	for ; a != "" && b != ""; a, b = a[1:], b[1:] {
		if m, n := digits(a), digits(b); m > 0 && n > 0 && m != n {
			return m - n
		}
		if a[0] != b[0] {
			break
		}
	}
	return strings.Compare(a, b)
}
