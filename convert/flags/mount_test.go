package flags

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestMount(t *testing.T) {
	here, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	volume := func(name string) *clusterpb.Mount_Volume {
		return &clusterpb.Mount_Volume{Volume: &clusterpb.VolumeMount{Volume: &clusterpb.VolumeSpec{Name: name}}}
	}
	bind := func(b *clusterpb.BindMount) *clusterpb.Mount {
		return &clusterpb.Mount{Target: "/a", Source: &clusterpb.Mount_Bind{Bind: b}}
	}
	many := volume("data")
	many.Volume.Subpath, many.Volume.NoCopy = "a/b", true
	many.Volume.Volume.Labels = map[string]string{"x": "1", "y": ""}
	many.Volume.Volume.Options = map[string]string{"type": "nfs", "device": ":/x", "o": "addr=10.0.0.9,rw"}
	for in, want := range map[string]*clusterpb.Mount{
		"source=data,target=/a":              {Target: "/a", Source: volume("data")},
		"type=volume,src=data,dst=/a,ro":     {Target: "/a", ReadOnly: true, Source: volume("data")},
		"destination=/a":                     {Target: "/a", Source: volume("")},
		"target=/a,Readonly=false,type=bind": {Target: "/a", Source: &clusterpb.Mount_Bind{Bind: &clusterpb.BindMount{}}},
		`source=data,target=/a,volume-subpath=a/b,volume-nocopy,volume-label=x=1,volume-label=y,volume-driver=local,` +
			`volume-opt=type=nfs,volume-opt=device=:/x,"volume-opt=o=addr=10.0.0.9,rw"`: {Target: "/a", Source: many},
		"type=bind,source=/srv,target=/a,consistency=cached":       bind(&clusterpb.BindMount{Source: "/srv"}),
		"type=bind,source=./x,target=/a":                           bind(&clusterpb.BindMount{Source: filepath.Join(here, "x")}),
		"type=bind,source=/srv,target=/a,bind-propagation=rslave":  bind(&clusterpb.BindMount{Source: "/srv", Propagation: clusterpb.BindMount_PROPAGATION_RSLAVE}),
		"type=bind,source=/srv,target=/a,bind-recursive=writable":  bind(&clusterpb.BindMount{Source: "/srv", Recursion: clusterpb.BindMount_RECURSION_WRITABLE}),
		"type=bind,source=/srv,target=/a,bind-nonrecursive":        bind(&clusterpb.BindMount{Source: "/srv", Recursion: clusterpb.BindMount_RECURSION_DISABLED}),
		"type=bind,source=/srv,target=/a,bind-create-src=true":     bind(&clusterpb.BindMount{Source: "/srv", CreateSource: true}),
		"type=tmpfs,target=/a,tmpfs-opt=exec,tmpfs-opt=uid=1":      {Target: "/a", Source: &clusterpb.Mount_Tmpfs{Tmpfs: &clusterpb.TmpfsMount{Options: []string{"exec", "uid=1"}}}},
		"type=tmpfs,target=/a,tmpfs-size=64m,tmpfs-mode=1770":      {Target: "/a", Source: &clusterpb.Mount_Tmpfs{Tmpfs: &clusterpb.TmpfsMount{SizeBytes: 64 << 20, Mode: 0o1770}}},
		"type=image,source=model:7,target=/a,image-subpath=weight": {Target: "/a", Source: &clusterpb.Mount_Image{Image: &clusterpb.ImageMount{Image: "model:7", Subpath: "weight"}}},
	} {
		got, err := Mount.Parse(in)
		if diff := cmp.Diff(want, got, protocmp.Transform()); err != nil || diff != "" {
			t.Errorf("%s: %v\n%s", in, err, diff)
		}
	}
	for in, want := range map[string]string{
		"":                                  "must be type=",
		"data:/a":                           `unknown key "data:/a"`,
		"source=data":                       "has no target",
		`"`:                                 "must be type=",
		"target=":                           "target has no value",
		"source,target=/a":                  "source has no value",
		"type=npipe,target=/a":              `type "npipe" is not supported: must be volume, bind, tmpfs, image or pod`,
		"target=/a,bind-propagation=shared": "bind-propagation is for type=bind, and this is a mount of type volume",
		"type=bind,target=/a,volume-nocopy": "volume-nocopy is for type=volume",
		"type=tmpfs,target=/a,source=x":     `source "x": a mount of type tmpfs has no source`,
		"target=/a,ro=perhaps":              `ro "perhaps": must be true or false`,
		"target=/a,consistency=none":        `consistency "none": must be cached, consistent, default or delegated`,
		"target=/a,volume-driver=rexray":    `volume-driver "rexray": must be local`,
		"target=/a,volume-opt=nfs":          `volume-opt "nfs": must be KEY=VALUE`,
		"type=tmpfs,target=/a,tmpfs-mode=9": `tmpfs-mode "9": must be octal`,
		"type=tmpfs,target=/a,tmpfs-size=x": `tmpfs-size "x": must be a size`,
	} {
		if m, err := Mount.Parse(in); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, %v, want %q", in, m, err, want)
		}
	}
}
