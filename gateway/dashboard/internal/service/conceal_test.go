package service

import (
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestConcealHidesRouteCredentials(t *testing.T) {
	s := &clusterpb.ServiceSpec{Routes: []*clusterpb.Route{{
		Host: "shop.test", ForwardAuth: "https://login.test/?key=hunter2", RequestHeaders: []string{"A: hunter2"}, ResponseHeaders: []string{"B: hunter2"},
	}}}
	if conceal(s.ProtoReflect()); strings.Contains(s.String(), "hunter2") || !strings.Contains(s.String(), "shop.test") {
		t.Errorf("the concealed spec is %v", s)
	}
}
