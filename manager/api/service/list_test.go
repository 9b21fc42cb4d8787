package service_test

import (
	"fmt"
	"testing"

	"github.com/muster/muster/manager/api/apitest"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func TestListServicesFiltersAndShortensHistory(t *testing.T) {
	s := newStore(t, web())
	list := func(r *controlpb.ListServicesRequest) *controlpb.ListServicesResponse {
		resp, err := serve(s).ListServices(t.Context(), r)
		if err != nil {
			t.Fatal(err)
		}
		return resp
	}
	before := list(nil).GetStateEtag()
	for i := range 3 {
		next := web()
		next.Labels = map[string]string{"n": fmt.Sprint(i)}
		if _, err := serve(s).UpdateService(apitest.Request(t, fmt.Sprint("r", i)), &controlpb.UpdateServiceRequest{Service: "web", Spec: next}); err != nil {
			t.Fatal(err)
		}
	}
	short := list(&controlpb.ListServicesRequest{ShortHistory: true})
	if h := short.GetServices()[0].GetService().GetHistory(); len(h) != 1 || h[0].GetNumber() != 3 || len(s.service().GetHistory()) != 3 {
		t.Errorf("listed %v of %v", h, s.service().GetHistory())
	}
	if etag := short.GetStateEtag(); etag == before || etag != list(nil).GetStateEtag() {
		t.Errorf("etag %s: it must change with the state, and only then", etag)
	}
	for r, want := range map[*controlpb.ListServicesRequest]int{
		{NamePrefixes: []string{"db", "we"}, Labels: []string{"n", "n=2"}}: 1,
		{NamePrefixes: []string{"eb"}}:                                     0,
		{IdPrefixes: []string{"-"}}:                                        0,
		{Labels: []string{"n", "n=1"}}:                                     0,
	} {
		if got := len(list(r).GetServices()); got != want {
			t.Errorf("%v: %d services, want %d", r, got, want)
		}
	}
}
