package service_test

import (
	"testing"

	"github.com/muster/muster/manager/api/apitest"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/pod"
)

func TestLoginIsNotReusedForAnotherRegistry(t *testing.T) {
	s := newStore(t, specWithCredential())
	for _, step := range []struct {
		image string
		from  controlpb.UpdateServiceRequest_LoginFrom
		want  string
	}{
		{"app:2", controlpb.UpdateServiceRequest_LOGIN_FROM_SPEC, secret},
		{"example.com/app:3", controlpb.UpdateServiceRequest_LOGIN_FROM_SPEC, ""},
		{"app:4", controlpb.UpdateServiceRequest_LOGIN_FROM_PREVIOUS_SPEC, secret},
		{"app:5", controlpb.UpdateServiceRequest_LOGIN_FROM_UNSPECIFIED, ""},
	} {
		next := web()
		pod.Main(next.GetTask()).Image = step.image
		_, err := serve(s).UpdateService(apitest.Request(t, "r"+step.image[len(step.image)-1:]), &controlpb.UpdateServiceRequest{
			Service: "web", Spec: next, LoginFrom: step.from, Resolve: controlpb.ResolveImages_RESOLVE_IMAGES_NEVER,
		})
		if got := pod.Main(s.service().GetSpec().GetTask()).GetRegistryAuth(); err != nil || got != step.want {
			t.Errorf("%s by %s: login %q, %v; want %q", step.image, step.from, got, err, step.want)
		}
	}
}
