package decode

import (
	"encoding/json"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/volume"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/spec"
)

// fuzz checks that the convert function never panics on any JSON input, and that all its errors map to HTTP status
// 400.
func fuzz[T any](f *testing.F, convert func(*testing.T, T) error, seeds ...string) {
	f.Helper()
	for _, seed := range seeds {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var v T
		if json.Unmarshal(data, &v) != nil {
			return
		}
		if err := convert(t, v); err != nil && !errdefs.IsInvalidArgument(err) {
			t.Errorf("error of the wrong kind: %v", err)
		}
	})
}

// FuzzService checks that an update changes nothing if the client sends either the original spec or the spec that
// it read back.
func FuzzService(f *testing.F) {
	everything, _ := json.Marshal(ShowService(serviceWithExtensions(), Networks{}, false).Spec)
	fuzz(f, func(t *testing.T, sent ServiceSpec) error {
		t.Helper()
		r, _, err := CreateService(sent)
		if err == nil {
			err = spec.ValidateService(r.GetSpec())
		}
		if err != nil {
			return err
		}
		svc := &clusterpb.Service{Spec: r.GetSpec()}
		wantEqual(t, svc.GetSpec(), update(t, svc, sent, latest).GetSpec())
		wantEqual(t, svc.GetSpec(), update(t, svc, read(t, svc, false), latest).GetSpec())
		svc.DockerForm = r.GetDockerForm()
		wantEqual(t, svc.GetSpec(), update(t, svc, read(t, svc, false), latest).GetSpec())
		spelled := update(t, svc, read(t, svc, true), latest).GetSpec()
		if err := spec.ValidateService(spelled); err != nil || !spec.SameTask(svc.GetSpec().GetTask(), spelled.GetTask(), nil, nil) {
			t.Errorf("sending back the defaults replaces tasks or fails (%v): %v", err, spelled)
		}
		update(t, serviceWithExtensions(), sent, 24)
		return nil
	},
		string(everything),
		`{"Name":"a","TaskTemplate":{"ContainerSpec":{"Image":"a","Init":false,"DNSConfig":{},"Privileges":{}},"Resources":{"Limits":{}},"Placement":{}}}`,
		`{"Name":"a","TaskTemplate":{"ContainerSpec":{"Image":"a","Hosts":["::1 a b"],"Env":["A"]}},"Mode":{"ReplicatedJob":{}}}`,
		`{"TaskTemplate":{"ContainerSpec":{"Secrets":[null],"Configs":[null],"Ulimits":[null]},"Placement":{"Preferences":[{}]}}}`,
	)
}

func FuzzFile(f *testing.F) {
	fuzz(f, func(t *testing.T, s swarm.SecretSpec) error {
		t.Helper()
		r, err := CreateFile(file.Secret, s)
		if _, again := UpdateFile(&clusterpb.File{Spec: r.GetSpec()}, s); err == nil && again != nil {
			t.Errorf("the same spec was rejected as an update: %v", again)
		}
		return err
	}, `{"Name":"a","Data":"YQ==","Templating":{"Name":"golang"},"Driver":{"Name":"vault"}}`)
}

func FuzzNetwork(f *testing.F) {
	fuzz(f, func(_ *testing.T, n Network) error {
		s, err := NetworkSpec(n)
		if err != nil {
			return err
		}
		return spec.ValidateNetwork(s)
	}, `{"Name":"a","Driver":"overlay","Options":{"mtu":"1400"},"IPAM":{"Config":[{"Subnet":"10.1.0.0/24","AuxiliaryAddresses":{"a":"10.1.0.2"}}]}}`)
}

func FuzzConnect(f *testing.F) {
	fuzz(f, func(_ *testing.T, c network.ConnectRequest) error {
		_, err := ConnectTask(c)
		return err
	}, `{"Container":"a","EndpointConfig":{"Aliases":["b"],"MacAddress":"","IPAMConfig":{"IPv4Address":"10.1.0.2"}}}`)
}

func FuzzVolume(f *testing.F) {
	fuzz(f, func(t *testing.T, v volume.CreateRequest) error {
		t.Helper()
		r, err := CreateVolume(v)
		view := &controlpb.VolumeView{Volume: &clusterpb.Volume{Spec: r.GetSpec(), Policy: r.GetPolicy()}}
		if _, again := UpdateVolume(view, ShowVolume(view).ClusterVolume.Spec); again != nil {
			t.Errorf("the inspected spec was rejected as an update: %v", again)
		}
		return err
	}, `{"Name":"a","ClusterVolumeSpec":{"AccessMode":{"Scope":"single","Sharing":"onewriter"},"CapacityRange":{"LimitBytes":1048576}}}`)
}
