package view

import (
	"slices"
	"strconv"
	"strings"
)

// pageSize is how many rows a list shows at a time.
const pageSize = 50

// list is a part of a list. First and Last count rows from 1; Previous and Next are
// URLs, empty at the ends.
type list[T any] struct {
	Rows               []T
	First, Last, Total int
	Previous, Next     string
}

// paginate returns the page that the parameter "page" names, or the nearest there is:
// a live list may shrink under its reader.
func paginate[T any](r *Request, all []T) list[T] {
	number, _ := strconv.Atoi(r.Param("page")) // 0 if it is none
	pages := (len(all) + pageSize - 1) / pageSize
	number = max(min(number, pages), 1)
	l := list[T]{First: (number-1)*pageSize + 1, Last: min(number*pageSize, len(all)), Total: len(all)}
	l.Rows = all[l.First-1 : l.Last]
	if number > 1 {
		l.Previous = r.With("page", number-1)
	}
	if number < pages {
		l.Next = r.With("page", number+1)
	}
	return l
}

// search pages the rows whose texts have every word of the parameter "q", in any case.
func search[T interface{ texts() []string }](r *Request, all []T) list[T] {
	for word := range strings.FieldsSeq(strings.ToLower(r.Param("q"))) {
		all = slices.DeleteFunc(all, func(row T) bool {
			return !strings.Contains(strings.ToLower(strings.Join(row.texts(), " ")), word)
		})
	}
	return paginate(r, all)
}

func first[T any](n int, all []T) []T { return all[:min(n, len(all))] }
