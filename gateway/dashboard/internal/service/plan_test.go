package service

import (
	"fmt"
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func TestUpdateRequestReadsNoLocalFilesOrEnv(t *testing.T) {
	t.Setenv("PASSWORD", "s3cret")
	svc := &clusterpb.Service{Spec: &clusterpb.ServiceSpec{Task: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "a"}}}}}
	for options, want := range map[string]string{
		"--env-add PASSWORD --env-add A=$PASSWORD": "A=$PASSWORD",
		"--security-opt seccomp=/etc/shadow":       "command line only",
		"--replicas many":                          `--replicas "many"`,
		"nginx":                                    "is not an option",
		"--image 'a":                               "quotes",
	} {
		request, err := UpdateRequest(svc, options)
		if got := fmt.Sprint(request, err); !strings.Contains(got, want) || strings.Contains(got, "s3cret") {
			t.Errorf("%s: %s, want %s", options, got, want)
		}
	}
}

func TestUpdateRequestKeepsRegistryAuth(t *testing.T) {
	svc := &clusterpb.Service{Spec: &clusterpb.ServiceSpec{Task: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "a:1"}}}}}
	request, err := UpdateRequest(svc, "--image a:2")
	if err != nil || request.GetLoginFrom() != controlpb.UpdateServiceRequest_LOGIN_FROM_SPEC {
		t.Errorf("request = %v, %v; want the login of the current spec", request, err)
	}
}
