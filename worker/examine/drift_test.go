package examine

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
)

// TestOnlyPersistentDifferencesAreReported checks that transient differences, such as during a node drain,
// are not reported.
func TestOnlyPersistentDifferencesAreReported(t *testing.T) {
	broken := errors.New("broken")
	tests := map[string]struct {
		results [][]string // result of each check; nil makes the check fail
		want    []string
		err     error
	}{
		"no differences":                      {results: [][]string{{}}},
		"transient difference":                {results: [][]string{{"route"}, {}}},
		"persistent difference":               {results: [][]string{{"route", "set"}, {"set"}}, want: []string{"set"}},
		"two different transient differences": {results: [][]string{{"route"}, {"set"}}},
		"first check fails":                   {results: [][]string{nil}, err: broken},
		"second check fails":                  {results: [][]string{{"route"}, nil}, err: broken},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := 0
				got, err := persistentDifferences(t.Context(), func(context.Context) ([]string, error) {
					n++
					if tt.results[n-1] == nil {
						return nil, broken
					}
					return tt.results[n-1], nil
				})
				if !slices.Equal(got, tt.want) || !errors.Is(err, tt.err) || n != len(tt.results) {
					t.Errorf("%q, %v after %d checks, want %q, %v after %d", got, err, n, tt.want, tt.err, len(tt.results))
				}
			})
		})
	}
}

func TestDifferenceCheckStopsOnCancel(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	_, err := persistentDifferences(ctx, func(context.Context) ([]string, error) { cancel(); return []string{"route"}, nil })
	if !errors.Is(err, context.Canceled) {
		t.Errorf("error = %v, want context.Canceled", err)
	}
}
