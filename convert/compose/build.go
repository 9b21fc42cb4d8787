package compose

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"path"
	"path/filepath"

	"github.com/muster/muster/internal/task/stackplan"
)

// nameImages decides between the two forms of default image names.
func nameImages(p *project) {
	var unnamed map[string]string
	for _, v := range p.Workloads() {
		if v.Get("build").IsSet() && !v.Get("image").IsSet() {
			put(&unnamed, v.Key(), p.serviceName(v.Key()))
		}
	}
	if p.checkOnly || len(unnamed) == 0 || !p.useScopedImages(p.name, unnamed) {
		return
	}
	for key := range unnamed {
		put(&p.scopedImages, stackplan.DefaultImage(p.name, key), stackplan.ScopedImage(p.name, key))
	}
}

// buildKeys returns [Stack.Builds]. Targets and arguments do not count, because they select parts of the same source.
func buildKeys(p *project) (keys map[string]string) {
	for _, v := range p.Workloads() {
		build := v.Get("build")
		if !build.IsSet() {
			continue
		}
		context, dockerfile, inline := ".", "Dockerfile", ""
		if build.IsMapping() {
			context = cmp.Or(build.Get("context").Text(), context)
			dockerfile = cmp.Or(build.Get("dockerfile").Text(), dockerfile)
			inline = build.Get("dockerfile_inline").Text()
		} else {
			context = build.Text()
		}
		// The hash keeps the client's paths, and any credential in a URL, out of the request.
		source := fmt.Sprintf("%q %q %q", path.Clean(filepath.ToSlash(p.Abs(context))), path.Clean(dockerfile), inline)
		put(&keys, p.serviceName(v.Key()), fmt.Sprintf("%x", sha256.Sum256([]byte(source))))
	}
	return keys
}
