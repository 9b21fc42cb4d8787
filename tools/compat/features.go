package main

import (
	"fmt"
	"slices"
)

// feature is one thing that a user's script or program can depend on. Its name contains neither
// an import path nor the name of a function, so that code can be moved and renamed.
type feature struct{ Kind, Name string }

// The kinds of features that are found in the source. The program in ./probe reports the other kinds at run time.
const (
	kindColumn    = "table column"
	kindField     = "output field"
	kindFilter    = "filter"
	kindMetric    = "metric"
	kindHTTPRoute = "HTTP route"
	kindGRPCRoute = "gRPC route"
	kindVariable  = "environment variable"
)

type featureSet map[feature]bool

func (s featureSet) add(kind, name string) { s[feature{kind, name}] = true }

func (t *tree) features() featureSet {
	s := featureSet{}
	for _, f := range t.probe.Features {
		s[f] = true
	}
	shipped := t.shipped()
	for _, p := range shipped {
		addServed(s, p)
	}
	addOutput(s, shipped, t.probe)
	return s
}

// without returns the features that are missing from other, as sorted lines.
func (s featureSet) without(other featureSet) (lines []string) {
	for f := range s {
		if !other[f] {
			lines = append(lines, f.Kind+" "+f.Name)
		}
	}
	slices.Sort(lines)
	return lines
}

// checkComplete fails unless at least one feature of every kind was found. A release may declare a kind of feature in a
// form that this tool does not recognize, and the comparison would then pass wrongly.
func (s featureSet) checkComplete() error {
	found := make(map[string]bool)
	for f := range s {
		found[f.Kind] = true
	}
	for _, kind := range []string{kindColumn, kindField, kindFilter, kindMetric, kindHTTPRoute, kindGRPCRoute, kindVariable} {
		if !found[kind] {
			return fmt.Errorf("found no %s in the release: adapt tools/compat to the way it declares them", kind)
		}
	}
	return nil
}
