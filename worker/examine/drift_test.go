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
		looks [][]string // result of each check; nil makes the check fail
		want  []string
		err   error
	}{
		"no differences":                      {looks: [][]string{{}}},
		"transient difference":                {looks: [][]string{{"route"}, {}}},
		"persistent difference":               {looks: [][]string{{"route", "set"}, {"set"}}, want: []string{"set"}},
		"two different transient differences": {looks: [][]string{{"route"}, {"set"}}},
		"first check fails":                   {looks: [][]string{nil}, err: broken},
		"second check fails":                  {looks: [][]string{{"route"}, nil}, err: broken},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := 0
				got, err := persistentDifferences(t.Context(), func(context.Context) ([]string, error) {
					n++
					if tt.looks[n-1] == nil {
						return nil, broken
					}
					return tt.looks[n-1], nil
				})
				if !slices.Equal(got, tt.want) || !errors.Is(err, tt.err) || n != len(tt.looks) {
					t.Errorf("%q, %v after %d checks, want %q, %v after %d", got, err, n, tt.want, tt.err, len(tt.looks))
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
