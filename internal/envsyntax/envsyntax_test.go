package envsyntax_test

import (
	"testing"

	"github.com/muster/muster/internal/envsyntax"
)

func TestErrorLine(t *testing.T) {
	for content, want := range map[string]int{
		"":                                     0,
		"A=1\n# it's\nB=\"x\ny\"\nC=${A:?}\nD": 0,
		"A=1\nB=\"x\nC=3\nD=4\n":               2,
		"A=1\nB='x\nC=\"3\"\nD=4":              2,
		"A=1\nB=\"x\nC=3\nD=\"4\"\nE=5\n":      2,
		"A=\"x\ny\nz\"\n\nB=\"x\nC=3\n":        5,
		"A=1\nB=\"x\\\"\nC=3\n":                2,
		"A=1\nB!=2\nC=3\n":                     2,
		"A=1\nB=${A\nC=3\n":                    2,
	} {
		if got := envsyntax.ErrorLine(content); got != want {
			t.Errorf("%q: line %d, want %d", content, got, want)
		}
	}
}
