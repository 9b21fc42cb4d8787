package ui

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
)

func TestPaginate(t *testing.T) {
	for query, want := range map[string]string{
		"":                          "1-50  ?page=2",
		"page=-1":                   "1-50  ?page=2",
		"page=2&q=a":                "51-100 ?page=1&q=a ?page=3&q=a",
		"page=99999999999999999999": "101-125 ?page=2 ",
	} {
		l := Paginate(&Request{URL: &url.URL{RawQuery: query}}, make([]int, 125))
		if got := fmt.Sprintf("%d-%d %s %s", l.First, l.Last, l.Previous, l.Next); got != want || len(l.Rows) != l.Last-l.First+1 {
			t.Errorf("%q: %q with %d rows, want %q", query, got, len(l.Rows), want)
		}
	}
}

func TestNumbersInNamesSortByValue(t *testing.T) {
	names := strings.Fields("node10 node2 web node19 node node1 node1a node20")
	slices.SortFunc(names, CompareNames)
	if got := strings.Join(names, " "); got != "node node1 node1a node2 node10 node19 node20 web" {
		t.Errorf("got %s", got)
	}
}
