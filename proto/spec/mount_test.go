package spec

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/template"
)

func volumeAt(target, name string, change ...func(*clusterpb.VolumeMount)) *clusterpb.Mount {
	v := &clusterpb.VolumeMount{Volume: &clusterpb.VolumeSpec{Name: name}}
	for _, f := range change {
		f(v)
	}
	return &clusterpb.Mount{Target: target, Source: &clusterpb.Mount_Volume{Volume: v}}
}

func bindAt(target, source string) *clusterpb.Mount {
	return &clusterpb.Mount{Target: target, Source: &clusterpb.Mount_Bind{Bind: &clusterpb.BindMount{Source: source}}}
}

func tmpfsAt(target string, size int64, mode uint32, options ...string) *clusterpb.Mount {
	return &clusterpb.Mount{Target: target, Source: &clusterpb.Mount_Tmpfs{Tmpfs: &clusterpb.TmpfsMount{SizeBytes: size, Mode: mode, Options: options}}}
}

func imageAt(target, name, subpath string) *clusterpb.Mount {
	return &clusterpb.Mount{Target: target, Source: &clusterpb.Mount_Image{Image: &clusterpb.ImageMount{Image: name, Subpath: subpath}}}
}

func TestMounts(t *testing.T) {
	options := func(pairs ...string) func(*clusterpb.VolumeMount) {
		return func(v *clusterpb.VolumeMount) {
			v.Volume.Options = make(map[string]string)
			for i := 0; i < len(pairs); i += 2 {
				v.Volume.Options[pairs[i]] = pairs[i+1]
			}
		}
	}
	subpath := func(path string) func(*clusterpb.VolumeMount) {
		return func(v *clusterpb.VolumeMount) { v.Subpath = path }
	}
	tests := map[string]struct {
		mounts []*clusterpb.Mount
		want   string // "" is valid
	}{
		"one of each type":     {[]*clusterpb.Mount{volumeAt("/a", "data"), bindAt("/b", "/srv"), tmpfsAt("/c", 1<<20, 0o1770), imageAt("/d", "model:7", "weights")}, ""},
		"nested mounts":        {[]*clusterpb.Mount{volumeAt("/a/b", "data"), bindAt("/a", "/srv")}, ""},
		"allowed kernel paths": {[]*clusterpb.Mount{bindAt("/sys", "/sys"), bindAt("/dev", "/dev"), bindAt("/proc/meminfo", "/var/lib/lxcfs/proc/meminfo")}, ""},
		"NFS volume":           {[]*clusterpb.Mount{volumeAt("/a", "data", options("type", "nfs", "device", ":/x", "o", "addr=nas,rw"), subpath("a/./b"))}, ""},
		"anonymous volume":     {[]*clusterpb.Mount{volumeAt("/a", "")}, ""},
		"templates": {[]*clusterpb.Mount{
			volumeAt("/{{.Service.Name}}", "{{.Service.Name}}-{{.Task.Slot}}", options("type", "nfs", "device", ":/{{.Node.Hostname}}"), subpath("{{.Task.Slot}}")),
			bindAt("/b", "/srv/{{.Task.Slot}}"),
		}, ""},

		"no target":                       {[]*clusterpb.Mount{volumeAt("", "data")}, `mount target "": use an absolute path below /`},
		"a relative target":               {[]*clusterpb.Mount{volumeAt("data", "data")}, `mount target "data": use an absolute path below /`},
		"target is the root":              {[]*clusterpb.Mount{volumeAt("/a/..", "data")}, `mount target "/a/..": use an absolute path below /`},
		"over /proc":                      {[]*clusterpb.Mount{bindAt("/proc", "/srv")}, `mount target "/proc": cannot mount inside a kernel file system`},
		"in /proc":                        {[]*clusterpb.Mount{bindAt("/x/../proc/self/mem", "/srv")}, "cannot mount inside a kernel file system"},
		"two at one path":                 {[]*clusterpb.Mount{volumeAt("/a", "data"), tmpfsAt("/a/", 0, 0)}, "two mounts at /a: a path can have only one"},
		"target is a secret":              {[]*clusterpb.Mount{volumeAt("/run/secrets/key", "data")}, "mount at /run/secrets/key: secret key is at /run/secrets/key, and nothing can be mounted on or inside it"},
		"no type":                         {[]*clusterpb.Mount{{Target: "/a"}}, "mount at /a: it has no type: use volume, bind, tmpfs, image or pod"},
		"path as a volume name":           {[]*clusterpb.Mount{volumeAt("/a", "/srv")}, `mount at /a: volume name "/srv": for a path on the node use a mount of type bind`},
		"invalid volume name":             {[]*clusterpb.Mount{volumeAt("/a", "../x")}, `volume name "../x": use 1 to 255 letters`},
		"volume name with a leading dot":  {[]*clusterpb.Mount{volumeAt("/a", ".tasks")}, `volume name ".tasks"`},
		"subpath of an anonymous volume":  {[]*clusterpb.Mount{volumeAt("/a", "", subpath("x"))}, "an anonymous volume is empty"},
		"subpath escapes the volume":      {[]*clusterpb.Mount{volumeAt("/a", "data", subpath("x/../../y"))}, `subpath "x/../../y": use a relative path that does not escape the mount source`},
		"absolute subpath":                {[]*clusterpb.Mount{imageAt("/a", "model", "/x")}, `subpath "/x"`},
		"an unknown option":               {[]*clusterpb.Mount{volumeAt("/a", "data", options("speed", "1"))}, `volume option "speed": use type, device and o`},
		"options without type and device": {[]*clusterpb.Mount{volumeAt("/a", "data", options("o", "bind"))}, "type and device are both required"},
		"a relative source":               {[]*clusterpb.Mount{bindAt("/a", "srv")}, `mount at /a: bind source "srv": use an absolute path on the node`},
		"no source":                       {[]*clusterpb.Mount{bindAt("/a", "")}, `bind source ""`},
		"negative tmpfs size":             {[]*clusterpb.Mount{tmpfsAt("/a", -1, 0)}, "tmpfs size -1 bytes"},
		"invalid tmpfs mode":              {[]*clusterpb.Mount{tmpfsAt("/a", 0, 0o10000)}, "tmpfs mode 010000: use 0 to 07777"},
		"tmpfs options":                   {[]*clusterpb.Mount{tmpfsAt("/a", 0, 0, "exec", "uid=1000", "gid=0", "noatime", "nr_inodes=4k")}, ""},
		"tmpfs as a bind mount":           {[]*clusterpb.Mount{tmpfsAt("/a", 0, 0, "bind")}, `tmpfs option "bind": use [no]exec`},
		"two tmpfs options in one":        {[]*clusterpb.Mount{tmpfsAt("/a", 0, 0, "exec,bind")}, `tmpfs option "exec,bind"`},
		"tmpfs owner by name":             {[]*clusterpb.Mount{tmpfsAt("/a", 0, 0, "uid=www")}, `tmpfs option "uid=www"`},
		"tmpfs owner out of range":        {[]*clusterpb.Mount{tmpfsAt("/a", 0, 0, "gid=9999999999")}, "use an ID from 0 to 2147483647"},
		"no image":                        {[]*clusterpb.Mount{imageAt("/a", "", "")}, "mount at /a: image"},
		"template in an image name":       {[]*clusterpb.Mount{imageAt("/a", "{{.Service.Name}}", "")}, "mount at /a: image"},
		"too many":                        {make([]*clusterpb.Mount, 129), "129 mounts: a container can have at most 128"},
		"newline in the target":           {[]*clusterpb.Mount{bindAt("/a\n/b", "/srv")}, "use one line"},
		"unknown template field":          {[]*clusterpb.Mount{volumeAt("/a", "{{.Nope}}")}, "mount at /a: unknown field .Nope"},
		"template expands to a path":      {[]*clusterpb.Mount{volumeAt("/a", `{{"{{"}}/../x`)}, `volume name "{{/../x"`},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			s := valid()
			pod.Main(s.Task).Mounts = tt.mounts
			pod.Main(s.Task).Files = []*clusterpb.FileReference{{Kind: file.Secret, Name: "key"}}
			err := ValidateService(s)
			if (err == nil) != (tt.want == "") || err != nil && (!strings.Contains(err.Error(), tt.want) || !errdefs.IsInvalidArgument(err)) {
				t.Errorf("%v, want %q", err, tt.want)
			}
		})
	}
}

// TestExpandedMountsAreValidated checks that a template expanded on a node is validated there.
func TestExpandedMountsAreValidated(t *testing.T) {
	task := taskWithTemplates("")
	m := volumeAt("/a", "data-{{.Node.Hostname}}", func(v *clusterpb.VolumeMount) {
		v.Volume.Labels = map[string]string{"node": "{{.Node.Hostname}}"}
	})
	pod.Main(task.GetSpec()).Mounts = []*clusterpb.Mount{m}
	got, err := Expand(task, template.Node{Hostname: "alpha"})
	if v := pod.Main(got.GetSpec()).GetMounts()[0].GetVolume().GetVolume(); err != nil || v.GetName() != "data-alpha" || v.GetLabels()["node"] != "alpha" {
		t.Errorf("%v, %v", v, err)
	}
	if name := m.GetVolume().GetVolume().GetName(); name != "data-{{.Node.Hostname}}" {
		t.Errorf("the shared task was modified: %s", name)
	}
	if _, err := Expand(task, template.Node{Hostname: "../../etc"}); !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), `volume name "data-../../etc"`) {
		t.Errorf("a volume outside: %v", err)
	}
}
