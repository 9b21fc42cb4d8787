package services

import (
	"slices"
	"testing"

	"github.com/muster/muster/gateway/docker/rest"
)

func TestRoutesWithOffersEveryRoute(t *testing.T) {
	samePattern := func(a, b rest.Route) bool { return a.Pattern == b.Pattern }
	if got := RoutesWith(nil, nil); !slices.EqualFunc(got, Routes(nil), samePattern) {
		t.Errorf("the routes are %v", got)
	}
}
