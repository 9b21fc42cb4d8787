package podspec

import (
	"cmp"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/translate/names"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/configtree"
)

// asProjected returns a configMap, secret, downwardAPI or projected volume as a projected volume, and nil for others.
func asProjected(v corev1.VolumeSource) *corev1.ProjectedVolumeSource {
	single := func(mode *int32, p corev1.VolumeProjection) *corev1.ProjectedVolumeSource {
		return &corev1.ProjectedVolumeSource{DefaultMode: mode, Sources: []corev1.VolumeProjection{p}}
	}
	switch c, s, d := v.ConfigMap, v.Secret, v.DownwardAPI; {
	case c != nil:
		return single(c.DefaultMode, corev1.VolumeProjection{ConfigMap: &corev1.ConfigMapProjection{
			LocalObjectReference: c.LocalObjectReference, Items: c.Items, Optional: c.Optional,
		}})
	case s != nil:
		return single(s.DefaultMode, corev1.VolumeProjection{Secret: &corev1.SecretProjection{
			LocalObjectReference: corev1.LocalObjectReference{Name: s.SecretName}, Items: s.Items, Optional: s.Optional,
		}})
	case d != nil:
		return single(d.DefaultMode, corev1.VolumeProjection{DownwardAPI: &corev1.DownwardAPIProjection{Items: d.Items}})
	}
	return v.Projected
}

// tree is a projected volume, or its subPath, as one container mounts it.
type tree struct {
	sourceSummary
	target string
	// partial is set for a subPath, which Kubernetes does not update in running containers.
	partial bool
	// perTask is set if any file of the volume is a template.
	perTask bool
	// files are keyed by their clean path. The path "." is a single mounted file.
	files map[string]treeFile
	path  *field.Path
}

type treeFile struct {
	value
	mode int32
	// fromNode is set if the pod's node provides the content: the token, or else the root certificates.
	fromNode bool
	token    *clusterpb.TokenSpec
}

func (b *builder) project(v *corev1.ProjectedVolumeSource, c *corev1.Container, at *field.Path) *tree {
	t := &tree{sourceSummary: sourceSummary{binary: true}, files: make(map[string]treeFile), path: at}
	dependOn(&t.sourceSummary, v)
	add := func(name string, content value, mode *int32) {
		t.files[path.Clean(name)] = treeFile{value: content, mode: *cmp.Or(mode, v.DefaultMode, new(corev1.ProjectedVolumeSourceDefaultMode))}
		t.perTask = t.perTask || content.perTask
	}
	for _, p := range v.Sources {
		if p.DownwardAPI != nil {
			for _, item := range p.DownwardAPI.Items {
				content, _ := b.valueFrom(&t.sourceSummary, &corev1.EnvVarSource{FieldRef: item.FieldRef, ResourceFieldRef: item.ResourceFieldRef}, c, at)
				add(item.Path, content, item.Mode)
			}
		}
		s, items := projectionSource(p)
		if s.name == "" {
			continue
		}
		data := b.read(&t.sourceSummary, s)
		if len(items) == 0 {
			for key, content := range data {
				add(key, value{text: string(content)}, nil)
			}
		}
		for _, item := range items {
			if content, ok := t.key(s, data, item.Key); ok {
				add(item.Path, value{text: string(content)}, item.Mode)
			}
		}
	}
	b.projectAccount(t, v)
	return t
}

// narrow reduces the tree to a file or directory in it. A missing subPath becomes an empty directory, as in Kubernetes.
func (t *tree) narrow(subPath string) {
	if subPath = path.Clean(subPath); subPath == "." {
		return
	}
	dependOn(&t.sourceSummary, subPath)
	all := t.files
	t.files, t.partial = make(map[string]treeFile), true
	for name, f := range all {
		if rest, ok := strings.CutPrefix(name+"/", subPath+"/"); ok {
			t.files[path.Clean(rest)] = f
		}
	}
}

func (t *tree) isFile() bool {
	_, ok := t.files["."]
	return ok
}

// addMountPoint prepares the tree for another mount below its target. The tree is mounted read-only, so the runtime
// cannot create the mount point.
func (t *tree) addMountPoint(target string, isFile bool) {
	name, ok := strings.CutPrefix(target, t.target+"/")
	if !ok {
		return
	}
	dependOn(&t.sourceSummary, name)
	maps.DeleteFunc(t.files, func(other string, _ treeFile) bool { return strings.HasPrefix(other+"/", name+"/") })
	if !isFile {
		// A placeholder file creates the directory. The other mount hides this file.
		name += "/.mountpoint"
	}
	t.files[name] = treeFile{mode: 0o444}
}

// declareTree materializes a tree and returns the reference that mounts it.
func (b *builder) declareTree(t *tree, container string) *clusterpb.FileReference {
	var files []configtree.File
	for _, name := range slices.Sorted(maps.Keys(t.files)) {
		f := t.files[name]
		t.setField(name, f.value)
		if t.perTask {
			f.text = f.template()
		}
		files = append(files, configtree.File{Path: name, Mode: fs.FileMode(f.mode).Perm(), Content: []byte(f.text)})
	}
	content, err := configtree.Build(files)
	b.report.Check(t.path, err)
	name := names.File(b.service, "vol", container, t.target, strconv.FormatBool(t.perTask))
	f := &clusterpb.FileSpec{Name: name, Tree: true, Template: t.perTask, Live: b.live(&t.sourceSummary, t.partial || t.isFile())}
	ref := b.declare(&t.sourceSummary, f, content, t.path)
	ref.Target, ref.AccountFiles = t.target, t.accountFiles()
	if t.partial {
		b.out.NoRoll = append(b.out.NoRoll, name)
	}
	return ref
}
